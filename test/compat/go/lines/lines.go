// Package lines implements the driver protocol that support/driver.ts defines.
package lines

import (
	"bufio"
	"encoding/json"
	"os"
	"runtime/debug"
	"time"
)

// Timeout bounds one command.
const Timeout = 60 * time.Second

type Settings struct {
	Bootstrap     []string
	Protocol      string
	ReadCommitted bool
}

type Security struct {
	Address      string
	CaFile       string
	IdentityFile string
	Mechanism    string
	Username     string
	Password     string
	Token        string
}

type Record struct {
	Partition int32  `json:"partition"`
	Offset    int64  `json:"offset"`
	Value     string `json:"value"`
	Timestamp int64  `json:"timestamp,omitempty"`
}

// Time returns the record's timestamp, or the zero time, for which clients use the clock.
func (r Record) Time() time.Time {
	if r.Timestamp == 0 {
		return time.Time{}
	}
	return time.UnixMilli(r.Timestamp)
}

type Command struct {
	Do         string
	Topic      string
	Partitions int32
	Replicas   int16
	Codec      string
	Idempotent bool
	LowLevel   bool
	Records    []Record
	Partition  int32
	From       struct {
		Offset int64
		Time   *int64
	}
	Group    string
	Count    int
	Ms       int
	ID       string
	Target   string
	Commit   bool
	Implicit bool
	Security Security
}

func ReadSettings() (settings Settings) {
	if err := json.Unmarshal([]byte(os.Args[1]), &settings); err != nil {
		panic(err)
	}
	return settings
}

// Serve runs each command on standard input and prints its result, until the input ends.
func Serve(run func(*Command) (any, error)) {
	input := bufio.NewScanner(os.Stdin)
	input.Buffer(nil, 64<<20)
	output := json.NewEncoder(os.Stdout)
	for input.Scan() {
		var c Command
		if err := json.Unmarshal(input.Bytes(), &c); err != nil {
			panic(err)
		}
		if value, err := run(&c); err != nil {
			_ = output.Encode(map[string]any{"error": err.Error()})
		} else {
			_ = output.Encode(map[string]any{"value": value})
		}
	}
}

// Version returns the version of a module that is linked into this program.
func Version(path string) string {
	if info, ok := debug.ReadBuildInfo(); ok {
		for _, module := range info.Deps {
			if module.Path == path {
				return module.Version
			}
		}
	}
	return "unknown"
}
