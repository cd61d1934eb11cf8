package apitest

import "cairn/internal/testutil/eventually"

// TakeMemory takes bytes from the memory budget of a token number, which is 0 without a token, until release is called. It
// first waits for earlier requests to return all of their memory, and fails the test if they do not.
func (ts *Server) TakeMemory(token uint64, bytes int64) (release func()) {
	ts.T.Helper()
	node := ts.RequestNode()
	budget := node.BudgetOf(token)
	eventually.True(ts.T, "all memory to be free", func() bool { return budget.Take(node.MaxHeldBytes) })
	budget.Release(node.MaxHeldBytes - bytes)
	return func() { budget.Release(bytes) }
}
