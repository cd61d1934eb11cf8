package shop

import (
	"fmt"
	"slices"
	"time"
)

// A task is one job or one workflow. The tasks of a turn are numbered from one, and a task's number is its input.

const (
	// StepsBeforeSignal is the number of steps that a workflow runs before it waits. One more step follows the signal.
	StepsBeforeSignal = 3
	// SignalTimeout is the timeout of that wait.
	SignalTimeout = time.Hour
)

// Step computes the result of a job or of a workflow's step.
func Step(input int) int { return 3*input + 1 }

// Signal returns the payload of a workflow's signal. The last step's input is its sum with the previous result.
func Signal(task int) int { return 1000 + task }

// JobResults returns the results that a job must store.
func JobResults(task int) []int { return []int{Step(task)} }

// WorkflowResults returns the results that a workflow's steps must store.
func WorkflowResults(task int) (results []int) {
	value := task
	for range StepsBeforeSignal {
		value = Step(value)
		results = append(results, value)
	}
	return append(results, Step(value+Signal(task)))
}

// CheckResults checks that each of so many tasks has stored its results exactly once, and that no other task has any.
func CheckResults(stored map[int][]int, tasks int, want func(task int) []int) error {
	for task := 1; task <= tasks; task++ {
		if !slices.Equal(stored[task], want(task)) {
			return fmt.Errorf("task %d has stored %v instead of %v", task, stored[task], want(task))
		}
	}
	if len(stored) != tasks {
		return fmt.Errorf("%d tasks have stored results instead of %d", len(stored), tasks)
	}
	return nil
}
