package sidelog

// A Lane is the set of a group's unfinished jobs that have the same key.
type Lane struct {
	Key          []byte // nil for the jobs without a key
	KeyTruncated bool   // the key is longer than 256 bytes, and Key is only its beginning
	Waiting      uint64 // jobs that wait for a worker, among those that the leader has read
	Running      int
}

// readFairness adds the fields of featureFair from the ext block of an INSPECT_GROUPS response.
func readFairness(groups []GroupStatus, ext map[uint16][]byte) {
	const flagHasKey, flagTruncated = 1, 2
	pauses := []string{"", "lanes", "jobs", "memory", "other"}
	r := &reader{rest: ext[tlvFairness]}
	for i := range min(int(r.u16()), len(groups)) {
		g := &groups[i]
		g.Settings.Fair, g.Settings.MaxHeldPerKey, g.LaneCount = r.flag(), r.u32(), int(r.u32())
		g.ReadAheadPaused = pauses[min(int(r.u8()), len(pauses)-1)]
	}
	if len(groups) != 1 {
		return
	}
	r = &reader{rest: ext[tlvLanes]}
	for range r.u16() {
		flags, key := r.u8(), r.bytes()
		lane := Lane{KeyTruncated: flags&flagTruncated != 0, Waiting: r.u64(), Running: int(r.u32())}
		if flags&flagHasKey != 0 {
			lane.Key = append([]byte{}, key...)
		}
		groups[0].Lanes = append(groups[0].Lanes, lane)
	}
}
