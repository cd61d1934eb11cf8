// Package dcb implements the dynamic consistency boundary (DCB) examples from https://dcb.events, in which a decision
// depends on the events of several entities. Each file implements and explains one example.
//
// The decisions use types, tags and times, which are never erased. Only a course's capacity is in the data.
//
// Any number of clients may call these functions concurrently, against any node.
package dcb

import (
	"context"
	"encoding/json"
	"errors"

	"cairn/client"
	"cairn/event"
)

// Errors returned by Subscribe.
var (
	ErrNoCourse   = errors.New("there is no such course")
	ErrCourseFull = errors.New("the course is full")
	ErrTooMany    = errors.New("the student has the maximum number of courses")
	ErrSubscribed = errors.New("the student is already subscribed to this course")
)

// MaxCourses is how many courses a student may take.
const MaxCourses = 5

// OfferCourse adds a course, or changes how many students it accepts.
func OfferCourse(ctx context.Context, c *client.Client, course string, capacity int) error {
	data, err := json.Marshal(map[string]int{"capacity": capacity})
	if err != nil {
		return err
	}
	_, err = c.Append(ctx, "course-"+course, []event.Event{{Type: "CourseOffered", Tags: []string{"course:" + course}, Data: data}})
	return err
}

// enrolment is the state that a subscription depends on.
type enrolment struct {
	capacity, taken int // total and occupied places in the course
	courses         int // number of courses that the student takes
	subscribed      bool
}

// Subscribe enrols a student in a course. It enforces one invariant for the course and one for the student, whose
// events are in different streams. The query defines the consistency boundary: all events of the course and all
// subscriptions of the student. Decide retries if a matching event is appended concurrently. Unrelated subscriptions do
// not conflict.
func Subscribe(ctx context.Context, c *client.Client, student, course string) error {
	courseTag, studentTag := "course:"+course, "student:"+student
	_, err := client.Decide(ctx, c, client.Decider[enrolment]{
		Query: event.Query{Items: []event.QueryItem{
			{Tags: []string{courseTag}},
			{Types: []string{"StudentSubscribed", "StudentLeft"}, Tags: []string{studentTag}},
		}},
		Fold: func(e *enrolment, ev *event.Event) error { return e.add(ev, courseTag, studentTag) },
		Decide: func(e *enrolment) ([]event.Event, error) {
			switch {
			case e.capacity == 0:
				return nil, ErrNoCourse
			case e.subscribed:
				return nil, ErrSubscribed
			case e.taken >= e.capacity:
				return nil, ErrCourseFull
			case e.courses >= MaxCourses:
				return nil, ErrTooMany
			}
			return []event.Event{subscription("StudentSubscribed", student, course)}, nil
		},
		Tries: 1000, // under contention, each accepted subscription forces the others to retry
	})
	return err
}

// Leave releases the place. Leaving a course that the student does not take changes nothing.
func Leave(ctx context.Context, c *client.Client, student, course string) error {
	courseTag, studentTag := "course:"+course, "student:"+student
	_, err := client.Decide(ctx, c, client.Decider[enrolment]{
		Query: event.Query{Items: []event.QueryItem{{Tags: []string{courseTag, studentTag}}}},
		Fold:  func(e *enrolment, ev *event.Event) error { return e.add(ev, courseTag, studentTag) },
		Decide: func(e *enrolment) ([]event.Event, error) {
			if !e.subscribed {
				return nil, nil
			}
			return []event.Event{subscription("StudentLeft", student, course)}, nil
		},
	})
	return err
}

func subscription(typ, student, course string) event.Event {
	return event.Event{Stream: "student-" + student, Type: typ, Tags: []string{"course:" + course, "student:" + student}}
}

func (e *enrolment) add(ev *event.Event, course, student string) error {
	change := 0
	switch ev.Type {
	case "CourseOffered":
		if ev.Erased { // only this type needs its payload, so FailOnErased would be too strict
			return &client.ErasedError{Stream: ev.Stream, Version: ev.Version, Position: ev.Position}
		}
		var offered struct{ Capacity int }
		err := json.Unmarshal(ev.Data, &offered)
		e.capacity = offered.Capacity
		return err
	case "StudentSubscribed":
		change = 1
	case "StudentLeft":
		change = -1
	}
	ofCourse, ofStudent := has(ev, course), has(ev, student)
	if ofCourse {
		e.taken += change
	}
	if ofStudent {
		e.courses += change
	}
	if ofCourse && ofStudent {
		e.subscribed = change > 0
	}
	return nil
}
