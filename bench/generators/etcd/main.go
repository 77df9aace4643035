// The load of bench/load/key-load.ts for etcd, through its official gRPC client and its lock recipe.
//
// Usage: etcd-load ENDPOINTS cas|lock CLIENTS COUNT. It prints {"elapsedMs": …, "latencyNs": […]}.
package main

import (
	"context"
	"encoding/json"
	"fmt"
	"log"
	"os"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	etcd "go.etcd.io/etcd/client/v3"
	"go.etcd.io/etcd/client/v3/concurrency"
)

func must[T any](value T, err error) T {
	if err != nil {
		log.Fatal(err)
	}
	return value
}

// Millrace's clients talk to their coordinator, so these talk to the leader.
func findLeader(ctx context.Context, endpoints []string) string {
	client := must(etcd.New(etcd.Config{Endpoints: endpoints}))
	defer client.Close()
	for {
		for _, endpoint := range endpoints {
			if status := must(client.Status(ctx, endpoint)); status.Leader == status.Header.MemberId {
				return endpoint
			}
		}
		time.Sleep(50 * time.Millisecond)
	}
}

func compareAndSet(ctx context.Context, client *etcd.Client, key string) func() {
	value := strings.Repeat("v", 100)
	revision := must(client.Put(ctx, key, value)).Header.Revision
	return func() {
		unchanged := etcd.Compare(etcd.ModRevision(key), "=", revision)
		response := must(client.Txn(ctx).If(unchanged).Then(etcd.OpPut(key, value)).Commit())
		if !response.Succeeded {
			log.Fatal("a compare-and-set failed")
		}
		revision = response.Header.Revision
	}
}

func lockAndUnlock(ctx context.Context, client *etcd.Client, name string) func() {
	mutex := concurrency.NewMutex(must(concurrency.NewSession(client)), name)
	return func() {
		must(0, mutex.Lock(ctx))
		must(0, mutex.Unlock(ctx))
	}
}

func main() {
	ctx, cancel := context.WithTimeout(context.Background(), 2*time.Minute)
	defer cancel()
	leader := findLeader(ctx, strings.Split(os.Args[1], ","))
	operations := make([]func(), must(strconv.Atoi(os.Args[3])))
	var left atomic.Int64
	left.Store(int64(must(strconv.Atoi(os.Args[4]))))
	for index := range operations {
		client := must(etcd.New(etcd.Config{Endpoints: []string{leader}}))
		if os.Args[2] == "cas" {
			operations[index] = compareAndSet(ctx, client, fmt.Sprintf("cas/%d", index))
		} else {
			operations[index] = lockAndUnlock(ctx, client, "lock")
		}
	}
	latencies := make([]int64, left.Load())
	var group sync.WaitGroup
	start := time.Now()
	for _, operation := range operations {
		group.Go(func() {
			for index := left.Add(-1); index >= 0; index = left.Add(-1) {
				began := time.Now()
				operation()
				latencies[index] = time.Since(began).Nanoseconds()
			}
		})
	}
	group.Wait()
	elapsedMs := time.Since(start).Seconds() * 1e3
	must(0, json.NewEncoder(os.Stdout).Encode(map[string]any{"elapsedMs": elapsedMs, "latencyNs": latencies}))
}
