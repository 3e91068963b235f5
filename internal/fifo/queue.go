package fifo

// Queue is a queue. Its zero value is empty.
type Queue[T any] struct {
	items []T
	head  int
}

// Len returns the number of items.
func (q *Queue[T]) Len() int { return len(q.items) - q.head }

// All returns the queued items, oldest first. The slice is valid until the next Push or Pop.
func (q *Queue[T]) All() []T { return q.items[q.head:] }

// Push adds an item. It returns where the item lies until the next Push or Pop.
func (q *Queue[T]) Push(t T) *T {
	if len(q.items) == cap(q.items) && q.head > len(q.items)/2 {
		n := copy(q.items, q.items[q.head:])
		clear(q.items[n:])
		q.items, q.head = q.items[:n], 0
	}
	q.items = append(q.items, t)
	return &q.items[len(q.items)-1]
}

// Pop removes and returns the oldest item. The queue must not be empty.
func (q *Queue[T]) Pop() T {
	var zero T
	t := q.items[q.head]
	q.items[q.head] = zero
	if q.head++; q.head == len(q.items) {
		q.items, q.head = q.items[:0], 0
	}
	return t
}
