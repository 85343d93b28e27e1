package growthlimit

import "slices"

// These bound the memory. A key without an account of its own counts for a wider prefix.
const (
	maxAccounts    = 8192
	maxDepth       = 8
	maxPrefixBytes = 512
)

// account has the bytes of all keys with a prefix. Its exported fields are saved.
type account struct {
	Prefix   []byte     `json:"prefix"`
	Children []*account `json:"children,omitempty"`
	parent   *account   // nil for a resource

	// Grown is by how much the live bytes exceed their lowest point; Round is the same within this round.
	Grown int64 `json:"grown,omitempty"`
	Round int64 `json:"round,omitempty"`
	// Freed is by how much the live bytes are below their highest point.
	Freed int64 `json:"freed,omitempty"`
	// Removed is the sum of all decreases of the live bytes.
	Removed int64 `json:"removed,omitempty"`
	// Allowance is the further growth after which a suspect is limited; nil for other accounts.
	Allowance *int64 `json:"allowance,omitempty"`
	// Blamed is set if this account or one below it has been a suspect.
	Blamed bool   `json:"blamed,omitempty"`
	Limit  *limit `json:"limit,omitempty"`

	uncompacted writes
}

// limited returns the account whose limit applies to a, or nil. NewKeys is the stricter cause.
func (a *account) limited() (found *account) {
	for ; a != nil; a = a.parent {
		if a.closed() {
			return a
		}
		if a.Limit != nil && found == nil {
			found = a
		}
	}
	return found
}

func (a *account) closed() bool { return a != nil && a.Limit != nil && a.Limit.Cause == NewKeys }

// below returns the child of ancestor that contains a, or nil. The children of nil are the resources.
func (a *account) below(ancestor *account) *account {
	for a != nil && a.parent != ancestor {
		a = a.parent
	}
	return a
}

// tree has an account for each resource, and for each directory below it.
type tree struct {
	resources []*account
	accounts  map[string]*account
}

// find returns the narrowest account of a key, or nil. With open, it adds the missing ones.
func (t *tree) find(key []byte, open bool) (found *account) {
	resource, vital := resourceOf(key)
	if vital {
		return nil
	}
	end := len(resource)
	if t.accounts[string(resource)] == nil && len(t.resources) >= maxAccounts {
		end, key = 0, nil
	}
	for range maxDepth {
		a := t.accounts[string(key[:end])]
		if a == nil {
			if !open || found != nil && len(t.accounts) >= maxAccounts {
				break
			}
			a = t.open(key[:end], found)
		}
		found, end = a, nextDirectory(key, end)
		if end == len(a.Prefix) {
			break
		}
	}
	return found
}

func (t *tree) open(prefix []byte, parent *account) *account {
	a := &account{Prefix: slices.Clone(prefix), parent: parent}
	t.accounts[string(prefix)] = a
	if parent == nil {
		t.resources = append(t.resources, a)
	} else {
		parent.Children = append(parent.Children, a)
	}
	return a
}

// prune removes the accounts with less than least bytes from siblings and below them.
func (t *tree) prune(siblings []*account, least int64) []*account {
	return slices.DeleteFunc(siblings, func(a *account) bool {
		a.Children = t.prune(a.Children, least)
		if len(a.Children) > 0 || a.Blamed || a.Limit != nil || a.Grown+a.uncompacted.total() >= least {
			return false
		}
		delete(t.accounts, string(a.Prefix))
		return true
	})
}
