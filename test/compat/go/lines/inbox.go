package lines

import (
	"sync"
	"time"
)

// Inbox collects the assignment and the records of a group member whose client delivers them on other goroutines.
type Inbox struct {
	mutex   sync.Mutex
	owned   []int32
	waiting []Record
	// Taken is the offset after the last record that Take returned, by partition.
	Taken map[int32]int64
}

func NewInbox() *Inbox {
	return &Inbox{Taken: map[int32]int64{}}
}

func (i *Inbox) Assign(partitions []int32) {
	i.mutex.Lock()
	defer i.mutex.Unlock()
	i.owned = partitions
}

func (i *Inbox) Push(record Record) {
	i.mutex.Lock()
	defer i.mutex.Unlock()
	i.waiting = append(i.waiting, record)
}

// Owned implements the command "owned".
func (i *Inbox) Owned(c *Command) []int32 {
	i.lockWhen(func() bool { return len(i.owned) == c.Count }, c.Ms)
	defer i.mutex.Unlock()
	return append([]int32{}, i.owned...)
}

// Take implements the command "take".
func (i *Inbox) Take(c *Command) []Record {
	i.lockWhen(func() bool { return len(i.waiting) >= c.Count }, c.Ms)
	defer i.mutex.Unlock()
	records := append([]Record{}, i.waiting[:min(c.Count, len(i.waiting))]...)
	i.waiting = i.waiting[len(records):]
	for _, record := range records {
		i.Taken[record.Partition] = record.Offset + 1
	}
	return records
}

// lockWhen returns with the mutex held, once the condition holds or the time is up.
func (i *Inbox) lockWhen(holds func() bool, ms int) {
	deadline := time.Now().Add(time.Duration(ms) * time.Millisecond)
	for {
		i.mutex.Lock()
		if holds() || time.Now().After(deadline) {
			return
		}
		i.mutex.Unlock()
		time.Sleep(10 * time.Millisecond)
	}
}
