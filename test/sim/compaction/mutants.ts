// The names and descriptions of the bugs in test/planted/compaction-bugs.ts.
export const COMPACTION_MUTANTS: readonly (readonly [name: string, what: string])[] = [
  ['retention-trims-compacted-log', 'retention trims a compacted log without a pass'],
  ['hash-supersedes-key', "a pass treats a record with the same hash as the key's successor"],
  ['trim-before-copies', 'a pass appends its trim before the last copies'],
  [
    'trim-announced-before-copies',
    'a leader trims what an interrupted pass of an earlier term has not copied',
  ],
  ['lost-trim-not-repeated', 'a new leader does not repeat a trim that a crash has lost'],
  ['no-check-before-copy', 'a pass does not check the uncommitted records before it appends a copy'],
  ['copy-not-marked', 'a copy is stored like any other record'],
  ['key-read-hides-copy', 'a read by key does not mark a copy'],
  ['copy-causes-conflict', 'a copy causes KEY_CHANGED'],
  ['copied-key-looks-new', 'a condition with the offset 0 ignores copies'],
  ['key-read-races-trim', 'a read by key misses a copy that was appended while it waited'],
  ['copies-cause-copies', 'expired copies count as garbage, so a quiet log keeps copying'],
  ['erasure-ignores-neighbors', 'passes stop while a live record shares a segment with an erased value'],
  ['table-start-before-copies', 'the table start moves before the last copies are in the log'],
  ['stopped-node-not-overdue', 'an erasure counts as complete although a replica lacks its trim'],
];

/** The bugs in test/planted/ordered-bugs.ts. */
export const ORDERED_MUTANTS: typeof COMPACTION_MUTANTS = [
  ['unmapped-copy-supersedes', 'a copy that a crash has left outside the map supersedes its original'],
  ['block-revives-value', 'a block includes a value whose key has changed during the pass'],
  ['moved-block-loses-tombstones', 'a moved block drops the tombstones that have not expired'],
  ['manifest-closes-gaps', 'a manifest stores the wrong offset for a record after a gap'],
  ['tombstone-expires-at-trim', 'a tombstone expires soon after the trim of its original'],
  ['ordered-pass-not-delayed', 'an ordered pass trims without a delay'],
  ['block-served-before-trim', 'consumers get a new block during the trim delay'],
  ['kafka-end-includes-copies', "Kafka's end moves past copies"],
  ['unmapped-copy-served', 'consumers get the copies outside the map'],
  ['block-read-repeats-records', 'a read of a block ignores the offset of the Fetch'],
  ['time-search-skips-records', 'a search by time returns a later match than the first'],
];
