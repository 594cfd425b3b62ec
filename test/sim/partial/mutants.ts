// The planted bugs of test/planted/partial-bugs.ts.
export const PARTIAL_MUTANTS = [
  ['stalled-leader-stays', 'a leader keeps its logs while its disk is stalled'],
  ['cut-off-leader-stays', 'a leader keeps its logs while a path to a live node is broken'],
  ['impaired-node-gets-leads', 'leads are spread to a node that reports an impairment'],
  ['stalled-disk-not-reported', 'the status of a node omits its stalled disk'],
  ['shared-stall-makes-unready', 'a node is unready although all disks are stalled'],
  ['shared-stall-moves-leaders', 'a leader counts on voters whose disks are stalled too'],
  ['stopped-catalog-not-borrowed', 'a node whose catalog replica has stopped never learns of new logs'],
] as const;
