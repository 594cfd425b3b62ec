// The planted bugs of test/planted/kafka-forward-bugs.ts.
export const KAFKA_FORWARD_MUTANTS = [
  ['round-sent-before-commit', 'a round goes to Kafka before it is committed'],
  ['stored-round-not-finished', 'a new leader sends the stored round under a new producer id'],
  ['stored-id-opens-rounds', 'a new leader continues with the stored producer id'],
  ['refused-sequence-reused', 'other records get the sequence numbers of a refused batch'],
  ['sequence-error-is-success', 'error 47 counts as an acknowledgment'],
  ['doubt-not-counted', 'records that a new producer id resends are not counted'],
  ['marks-not-stored', 'the partitions that have acknowledged get a split round again'],
  ['unacknowledged-partition-marked', 'a partition that has refused its batch is marked as done'],
  ['placement-not-frozen', 'the rest of a split round gets a new placement'],
  ['refused-batch-dies', 'the first record of a refused batch becomes a dead letter'],
  ['round-survives-skip', 'after a skip, the rest of a round is sent with its former sequence numbers'],
  ['marks-survive-move-back', 'a move back keeps the marks'],
  ['old-times-kept', "a record keeps a time that is beyond the topic's retention"],
  ['letter-gets-new-sequence', 'a dead letter whose response was lost is resent as a new batch'],
] as const;
