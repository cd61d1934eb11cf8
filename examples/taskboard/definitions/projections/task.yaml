# The tasks of all tenants. A row's key is its stream, such as acme.task-7, so it begins with the tenant's prefix.
name: task
match: {types: [TaskAdded, TaskClaimed, TaskDeclined, TaskWithdrawn, TaskCompleted, CostRefunded]}
init: {status: open}
when:
  TaskAdded: "{'title': event.data.title, 'cost': event.data.cost}"
  TaskClaimed: "{'status': 'claimed', 'by': event.data.by, 'decision': event.position}"
  TaskDeclined: "{'status': 'declined', 'by': event.data.by, 'decision': event.position}"
  TaskWithdrawn: "{'status': 'withdrawn'}"
  TaskCompleted: "{'status': 'done', 'by': event.data.by, 'decision': event.position}"
  CostRefunded: "{'cost': 0}"
