// Checks a history of test/support/coordination-load.ts for linearizability with Porcupine.
//
// It reads {"model": [operation, ...], ...} from stdin and prints {"model": "Ok" | "Illegal" | "Unknown", ...}.
package main

import (
	"encoding/json"
	"log"
	"math"
	"os"
	"strings"
	"time"

	"github.com/anishathalye/porcupine"
)

// An operation with its result. Without Return, its outcome is unknown: it may take effect at any later time.
type operation struct {
	Call   int64
	Return int64
	Kind   string
	// Of two keys. The empty string is a missing key, and null leaves a key out.
	Expected, Written, Read [2]*string
	Succeeded               bool
	// Of an append and of a lock.
	Offset, Current, Token int64
	// Of an append to one key; -1 without a condition.
	Since int64
}

type lock struct {
	token  int64
	isHeld bool
}

func matches(state [2]string, values [2]*string) bool {
	for index, value := range values {
		if value != nil && *value != state[index] {
			return false
		}
	}
	return true
}

func stepKeys(state [2]string, op operation) (bool, [2]string) {
	if op.Kind == "read" {
		return matches(state, op.Read), state
	}
	holds := matches(state, op.Expected)
	if op.Return != 0 && (holds != op.Succeeded || !matches(state, op.Read)) {
		return false, state
	}
	for index, value := range op.Written {
		if holds && value != nil {
			state[index] = *value
		}
	}
	return true, state
}

func stepAppend(end int64, op operation) (bool, int64) {
	if op.Offset == end {
		return op.Return == 0 || op.Succeeded, end + 1
	}
	return op.Return == 0 || (!op.Succeeded && op.Current == end), end
}

// The state is the offset after the key's last record. Any append may be refused.
func stepKeyed(end int64, op operation) (bool, int64) {
	if !op.Succeeded {
		return true, end
	}
	return op.Offset >= end && (op.Since < 0 || op.Since >= end), op.Offset + 1
}

func stepLock(state lock, op operation) (bool, lock) {
	if op.Kind == "acquire" {
		return !state.isHeld && op.Token > state.token, lock{op.Token, true}
	}
	return state.isHeld && op.Token == state.token, lock{state.token, false}
}

func modelOf[State comparable](step func(State, operation) (bool, State)) porcupine.Model {
	return porcupine.Model{
		Init: func() any { return *new(State) },
		Step: func(state, input, _ any) (bool, any) { return step(state.(State), input.(operation)) },
	}
}

func main() {
	var histories map[string][]operation
	if err := json.NewDecoder(os.Stdin).Decode(&histories); err != nil {
		log.Fatal(err)
	}
	models := map[string]porcupine.Model{"keys": modelOf(stepKeys), "append": modelOf(stepAppend), "keyed": modelOf(stepKeyed), "lock": modelOf(stepLock)}
	results := map[string]porcupine.CheckResult{}
	for name, history := range histories {
		kind, _, _ := strings.Cut(name, " ")
		operations := make([]porcupine.Operation, len(history))
		for index, op := range history {
			operations[index] = porcupine.Operation{Input: op, Call: op.Call, Return: op.Return}
			if op.Return == 0 {
				operations[index].Return = math.MaxInt64
			}
		}
		results[name] = porcupine.CheckOperationsTimeout(models[kind], operations, time.Minute)
	}
	if err := json.NewEncoder(os.Stdout).Encode(results); err != nil {
		log.Fatal(err)
	}
}
