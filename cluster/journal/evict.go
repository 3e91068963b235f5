package journal

// Evictable is a file that can be removed from the system's cache.
type Evictable interface{ Evict() }

// Evict tells the system that nobody will read a segment soon, so that it can reuse
// the segment's cache memory for the next writes. Data that is not on disk yet stays
// in the cache.
func (j *Journal) Evict(number uint64) {
	j.reads.RLock()
	defer j.reads.RUnlock()
	s, err := j.find(number)
	if err != nil {
		return
	}
	if file, ok := s.file.(Evictable); ok {
		file.Evict()
	}
}
