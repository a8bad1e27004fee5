// Reads the calls of test/e2e/cluster/linearizability/contest.ts as JSON, and prints for each config whether its history is linearizable:
// "Ok", "Illegal", or "Unknown" if the check took too long.
package main

import (
	"encoding/json"
	"log"
	"math"
	"os"
	"time"

	"github.com/anishathalye/porcupine"
)

// The fields are described in contest.ts.
type call struct {
	Config, Kind, Outcome, Value, From string
	StartMs, EndMs                     float64
}

const absent = ""

// apply returns the outcome of a call on a single machine, and the config's value afterwards.
func apply(value string, c call) (outcome, next string) {
	switch {
	case c.Kind == "create" && value == absent:
		return "ok", c.Value
	case c.Kind == "create":
		return "conflict", value
	case value == absent:
		return "not-found", value
	case c.Kind == "remove":
		return "ok", absent
	case c.Kind == "update" && value == c.From:
		return "ok", c.Value
	case c.Kind == "update":
		return "out-of-sequence", value
	case value == c.Value:
		return "ok", value
	default:
		return "a read of another value", value
	}
}

var model = porcupine.Model{
	Init: func() any { return absent },
	Step: func(state, input, _ any) (bool, any) {
		c := input.(call)
		outcome, next := apply(state.(string), c)
		return c.Outcome == outcome || c.Outcome == "unknown", next
	},
}

func main() {
	var calls []call
	if err := json.NewDecoder(os.Stdin).Decode(&calls); err != nil {
		log.Fatal(err)
	}
	histories := map[string][]porcupine.Operation{}
	for _, c := range calls {
		operation := porcupine.Operation{Input: c, Call: int64(c.StartMs * 1e6), Return: int64(c.EndMs * 1e6)}
		if c.Outcome == "unknown" {
			// It can take effect at any later time. After all other calls, that is the same as never.
			operation.Return = math.MaxInt64
		}
		histories[c.Config] = append(histories[c.Config], operation)
	}
	verdicts := map[string]porcupine.CheckResult{}
	for config, history := range histories {
		verdicts[config] = porcupine.CheckOperationsTimeout(model, history, time.Minute)
	}
	if err := json.NewEncoder(os.Stdout).Encode(verdicts); err != nil {
		log.Fatal(err)
	}
}
