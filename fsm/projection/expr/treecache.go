package expr

import (
	"strings"
	"sync"

	"cel.dev/cel-go/common/ast"
)

// The size of a cached tree is estimated from its source. A dense source, such as [a+a,a+a], needs about 75 bytes for each of its own.
const (
	maxTreeCacheBytes  = 4 << 20
	bytesPerTree       = 1 << 10
	bytesPerSourceByte = 100
)

// parsed is shared by the whole process, because a tree depends only on its source. Catalogs, dry runs and comparisons
// parse the same expressions many times, and parsing costs far more than compiling the tree.
var parsed treeCache

// treeCache maps sources to their syntax trees. It is safe for concurrent use, provided that no caller modifies a tree.
// It discards all trees when it is full, which costs one more parse of those that are still in use.
type treeCache struct {
	mu    sync.Mutex
	trees map[string]*ast.AST // guarded by mu
	bytes int                 // estimated size of trees; guarded by mu
}

// get returns the tree of source, or nil.
func (c *treeCache) get(source string) *ast.AST {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.trees[source]
}

func (c *treeCache) put(source string, tree *ast.AST) {
	size := bytesPerTree + bytesPerSourceByte*len(source)
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.trees[source] != nil || size > maxTreeCacheBytes {
		return
	}
	if c.trees == nil || c.bytes+size > maxTreeCacheBytes {
		c.trees = map[string]*ast.AST{}
		c.bytes = 0
	}
	c.trees[strings.Clone(source)] = tree // source may be part of a larger string
	c.bytes += size
}
