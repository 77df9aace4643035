// The franz-go load generator. See ../program.ts for its protocol, and ../../load/generator.ts for the order.
package main

import (
	"bufio"
	"context"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"fmt"
	"log"
	"math/rand/v2"
	"os"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
)

type order struct {
	Kind, Bootstrap, Topic, Compression, CA                    string
	Partitions, RecordBytes, InFlightBytes, Producers, Records int
	RatePerSecond, RecordsMax                                  int
	DurationMs, LeadInMs                                       float64
	FollowFrom                                                 []int64
}

type result struct {
	Records   int     `json:"records"`
	Bytes     int     `json:"bytes"`
	ElapsedMs float64 `json:"elapsedMs"`
	CPUMs     float64 `json:"cpuMs"`
	LatencyNs []int64 `json:"latencyNs"`
}

// Without a rate, the latency of one record in this many is sampled. A prime, so that it visits all partitions.
const sampleEvery = 61

// More bytes than a batch holds, so that a codec finds no repeated value.
const poolBytes = 4 << 20

// Producers wait while their consumer is this far behind, so that a rate is one at which records are also read.
const lagBytesMax = 32 << 20

var ctx = context.Background()

// Times in keys count from here.
var epoch = time.Now()

func check(err error) {
	if err != nil {
		log.Fatal(err)
	}
}

func (o order) client(options ...kgo.Opt) *kgo.Client {
	if o.CA != "" {
		roots := x509.NewCertPool()
		roots.AppendCertsFromPEM([]byte(o.CA))
		options = append(options, kgo.DialTLSConfig(&tls.Config{RootCAs: roots}))
	}
	client, err := kgo.NewClient(append(options, kgo.SeedBrokers(strings.Split(o.Bootstrap, ",")...), kgo.DisableClientMetrics())...)
	check(err)
	return client
}

// Random bytes, or JSON if there is a codec.
func (o order) values() [][]byte {
	random := rand.NewChaCha8([32]byte{})
	values := make([][]byte, max(1, poolBytes/o.RecordBytes))
	for index := range values {
		value := make([]byte, o.RecordBytes)
		random.Read(value)
		if o.Compression != "none" {
			value = nil
			for len(value) < o.RecordBytes {
				value = fmt.Appendf(value, `{"user":"%012x","event":"page_view","status":200,"region":"eu-west"},`, random.Uint64()>>16)
			}
		}
		values[index] = value[:o.RecordBytes]
	}
	return values
}

// A consumer that reads records as they are written.
type follower struct {
	count, bytes atomic.Int64
	lock         sync.Mutex
	latencyNs    []int64
}

// Reads every partition from FollowFrom. It fails if a record is skipped or repeated, or if retention overtakes it.
// age returns the latency of a record that is sampled.
func (o order) follow(age func(*kgo.Record) (time.Duration, bool)) *follower {
	offsets := map[int32]kgo.Offset{}
	for partition, offset := range o.FollowFrom {
		offsets[int32(partition)] = kgo.NewOffset().At(offset)
	}
	client := o.client(kgo.ConsumePartitions(map[string]map[int32]kgo.Offset{o.Topic: offsets}), kgo.ConsumeResetOffset(kgo.NoResetOffset()))
	f := &follower{}
	go func() {
		for next := o.FollowFrom; ; {
			fetches := client.PollFetches(ctx)
			check(fetches.Err())
			bytes := 0
			f.lock.Lock()
			fetches.EachRecord(func(record *kgo.Record) {
				if record.Offset != next[record.Partition] {
					log.Fatalf("read offset %d of partition %d, expected %d", record.Offset, record.Partition, next[record.Partition])
				}
				next[record.Partition]++
				bytes += len(record.Value)
				if latency, isSampled := age(record); isSampled {
					f.latencyNs = append(f.latencyNs, int64(latency))
				}
			})
			f.lock.Unlock()
			f.bytes.Add(int64(bytes))
			f.count.Add(int64(fetches.NumRecords()))
		}
	}()
	return f
}

func (f *follower) await(count int64) {
	for f.count.Load() < count {
		time.Sleep(time.Millisecond)
	}
}

func (f *follower) takeLatencies() (taken []int64) {
	f.lock.Lock()
	defer f.lock.Unlock()
	taken, f.latencyNs = f.latencyNs, nil
	return taken
}

// Timestamps have whole milliseconds only, so a sampled record of this process has its time in its key.
func ageByKey(record *kgo.Record) (time.Duration, bool) {
	if record.Key[0] != '@' {
		return 0, false
	}
	sinceNs, err := strconv.ParseInt(string(record.Key[1:]), 10, 64)
	check(err)
	return time.Since(epoch) - time.Duration(sinceNs), true
}

func ageByTimestamp(record *kgo.Record) (time.Duration, bool) {
	if record.Offset%sampleEvery != 0 {
		return 0, false
	}
	return time.Since(record.Timestamp), true
}

// Connects the producers. The returned function writes for a time and waits for every acknowledgement.
func (o order) writer() func(time.Duration) result {
	codec := map[string]kgo.CompressionCodec{"none": kgo.NoCompression(), "lz4": kgo.Lz4Compression(), "zstd": kgo.ZstdCompression()}[o.Compression]
	values := o.values()
	record := func(index int) *kgo.Record {
		return &kgo.Record{Partition: int32(index % o.Partitions), Key: []byte(strconv.Itoa(index)), Value: values[index%len(values)]}
	}
	acknowledged := func(_ *kgo.Record, err error) { check(err) }
	clients := make([]*kgo.Client, o.Producers)
	for index := range clients {
		clients[index] = o.client(kgo.DefaultProduceTopic(o.Topic), kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.ProducerLinger(0),
			kgo.ProducerBatchCompression(codec), kgo.MaxBufferedRecords(max(1, o.InFlightBytes/o.RecordBytes/o.Producers)))
		for partition := range o.Partitions {
			clients[index].Produce(ctx, record(partition), acknowledged)
		}
	}
	for _, client := range clients {
		check(client.Flush(ctx))
	}
	var consumer *follower
	var sent atomic.Int64
	if o.FollowFrom != nil {
		consumer = o.follow(ageByKey)
		sent.Store(int64(o.Producers * o.Partitions))
	}
	return func(duration time.Duration) (total result) {
		var lock sync.Mutex
		var group sync.WaitGroup
		timed := func(since time.Time) func(*kgo.Record, error) {
			return func(_ *kgo.Record, err error) {
				check(err)
				lock.Lock()
				defer lock.Unlock()
				total.LatencyNs = append(total.LatencyNs, int64(time.Since(since)))
			}
		}
		start := time.Now()
		for number, client := range clients {
			group.Go(func() {
				count := 0
				for ; ; count++ {
					var since time.Time
					if o.RatePerSecond > 0 {
						due := time.Duration(count*o.Producers+number) * time.Second / time.Duration(o.RatePerSecond)
						if due >= duration {
							break
						}
						time.Sleep(time.Until(start.Add(due)))
						since = start.Add(due)
					} else if count%sampleEvery == 0 {
						if time.Since(start) >= duration || (o.RecordsMax > 0 && count >= o.RecordsMax) {
							break
						}
						if consumer != nil {
							consumer.await(sent.Load() - int64(lagBytesMax/o.RecordBytes))
						}
						since = time.Now()
					}
					next, promise := record(count+number), acknowledged
					if !since.IsZero() && consumer != nil {
						next.Key = strconv.AppendInt([]byte{'@'}, int64(since.Sub(epoch)), 10)
					} else if !since.IsZero() {
						promise = timed(since)
					}
					client.Produce(ctx, next, promise)
					sent.Add(1)
				}
				check(client.Flush(ctx))
				lock.Lock()
				defer lock.Unlock()
				total.Records += count
			})
		}
		group.Wait()
		if consumer != nil {
			consumer.await(sent.Load())
			total.LatencyNs = consumer.takeLatencies()
		}
		total.Bytes = total.Records * o.RecordBytes
		return total
	}
}

// Reads the whole topic, at least once, until the time has passed.
func (o order) read(duration time.Duration) (total result) {
	for start := time.Now(); total.Records == 0 || time.Since(start) < duration; {
		client := o.client(kgo.ConsumeTopics(o.Topic))
		for end := total.Records + o.Records; total.Records < end; {
			fetches := client.PollFetches(ctx)
			check(fetches.Err())
			fetches.EachRecord(func(record *kgo.Record) {
				total.Records++
				total.Bytes += len(record.Value)
			})
		}
		go client.Close()
	}
	return total
}

func cpuMs() float64 {
	var usage syscall.Rusage
	check(syscall.Getrusage(syscall.RUSAGE_SELF, &usage))
	return float64(usage.Utime.Nano()+usage.Stime.Nano()) / 1e6
}

func main() {
	var o order
	check(json.Unmarshal([]byte(os.Args[1]), &o))
	started := make(chan string)
	go func() {
		for lines := bufio.NewScanner(os.Stdin); lines.Scan(); {
			started <- lines.Text()
		}
		os.Exit(1)
	}()
	if o.Kind == "follow" {
		consumer, start := o.follow(ageByTimestamp), time.Now()
		fmt.Println("ready")
		count, err := strconv.ParseInt(<-started, 10, 64)
		check(err)
		consumer.await(count)
		total := result{int(consumer.count.Load()), int(consumer.bytes.Load()), time.Since(start).Seconds() * 1e3, cpuMs(), consumer.takeLatencies()}
		check(json.NewEncoder(os.Stdout).Encode(total))
		return
	}
	run := o.read
	if o.Kind == "write" {
		run = o.writer()
	}
	run(time.Duration(o.LeadInMs * 1e6))
	fmt.Println("ready")
	<-started
	start, startCPUMs := time.Now(), cpuMs()
	total := run(time.Duration(o.DurationMs * 1e6))
	total.ElapsedMs, total.CPUMs = time.Since(start).Seconds()*1e3, cpuMs()-startCPUMs
	check(json.NewEncoder(os.Stdout).Encode(total))
}
