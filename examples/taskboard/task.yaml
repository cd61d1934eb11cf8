# The tasks and their results. The consumer group in main.go assigns tasks to agents.
name: task
match: {category: task}
init: {state: open}
when:
  TaskAdded: "{'title': event.data.title}"
  TaskCompleted: "{'state': 'done', 'by': event.data.by}"
guards:
  TaskAdded:
  - rule: event.version == 1
    message: the task exists
