// Judges what clients of SQS have noted. A request takes effect at some moment between its beginning and its
// end, so a rule counts as broken only if it is broken whichever moments those were. Times are milliseconds of
// one monotonic clock.
//
// An event is one of:
//   { op: 'send', body, group?, number?, delayMs, began, ended? }
//   { op: 'receive', request, body, id, copy, handle, count, isDead, visibilityMs, began, ended }
//   { op: 'change', handle, visibilityMs, began, ended? }
//   { op: 'delete', handle, began, ended?, isRefused? }
// A request is noted before it is sent, and once more, with `ended`, if it has succeeded. Each message has a body of
// its own. A client makes no further request with a handle after a change of visibility has not succeeded.
// `copy` changes when a message moves to the dead-letter queue or back. The messages of a receive are noted in order.

/** The server counts whole milliseconds, and delays by the time of day. */
const SLACK_MS = 10;

/** Returns a sentence for each violation. `events` are those of queues that were worked until they were empty. */
export function violationsOf(events) {
  const sends = groupBy(
    events.filter(({ op }) => op === 'send'),
    ({ body }) => body,
  );
  const deliveries = deliveriesOf(events);
  const byBody = groupBy(deliveries, ({ body }) => body);
  const violations = [...byBody.keys()]
    .filter((body) => !sends.has(body))
    .map((body) => `${body} was never sent`);
  for (const [body, tries] of sends) violations.push(...violationsOfMessage(tries, byBody.get(body) ?? []));
  const ordered = deliveries
    .map((delivery) => ({ ...sends.get(delivery.body)?.[0], ...delivery }))
    .filter(({ group }) => group !== undefined);
  for (const ofGroup of groupBy(ordered, ({ group }) => group).values())
    violations.push(...violationsOfGroup(ofGroup));
  return violations;
}

/** Each receipt of a message, with what became of its handle. */
function deliveriesOf(events) {
  const uses = groupBy(
    events.filter(({ op }) => op === 'change' || op === 'delete'),
    ({ handle }) => handle,
  );
  return events
    .filter(({ op }) => op === 'receive')
    .map((receipt) => {
      const own = uses.get(receipt.handle) ?? [];
      let hiddenFrom = receipt.ended;
      let hiddenUntil = receipt.began + receipt.visibilityMs;
      for (const { began, ended, visibilityMs } of own.filter(({ op }) => op === 'change')) {
        // Before a late change, the message may have been visible.
        if (ended > hiddenUntil - SLACK_MS) hiddenFrom = ended;
        hiddenUntil =
          ended === undefined ? Math.min(hiddenUntil, began + visibilityMs) : began + visibilityMs;
      }
      const deletions = own.some(({ isRefused }) => isRefused) ? [] : own.filter(({ op }) => op === 'delete');
      const deletedFrom = Math.min(...deletions.map(({ began }) => began));
      const deletedBy = Math.min(...deletions.flatMap(({ ended }) => ended ?? []));
      return { ...receipt, hiddenFrom, hiddenUntil, deletedFrom, deletedBy };
    });
}

function* violationsOfMessage(tries, deliveries) {
  const [{ body, began, delayMs }] = tries;
  if (new Set(deliveries.map(({ id }) => id)).size > 1) yield `${body} has several ids: it was stored twice`;
  if (deliveries.some(({ ended }) => ended < began + delayMs - SLACK_MS))
    yield `${body} came before its delay was over`;
  for (const ofCopy of groupBy(deliveries, ({ copy }) => copy).values())
    yield* violationsOfCopy(body, ofCopy);
  const living = deliveries.filter(({ isDead }) => !isDead).toSorted((a, b) => a.began - b.began);
  const dead = deliveries.filter(({ isDead }) => isDead);
  const lastCopy = living.filter(({ copy }) => copy === living.at(-1).copy);
  // A late deletion succeeds even if the message has already died, and a move may duplicate a message.
  const inTime = living.find(isDeletedInTime);
  if (lastCopy.length === living.length && dead.some((one) => one.began > inTime?.deletedBy))
    yield `${body} died after it was deleted`;
  const wasStored = deliveries.length > 0 || tries.some(({ ended }) => ended !== undefined);
  const lastChances = [...lastCopy, ...dead.filter(({ ended }) => ended > (lastCopy[0]?.began ?? 0))];
  if (wasStored && !lastChances.some(({ deletedFrom }) => Number.isFinite(deletedFrom)))
    yield `${body} is gone, and nobody deleted its last copy`;
}

function isDeletedInTime({ deletedBy, hiddenUntil }) {
  return deletedBy < hiddenUntil - SLACK_MS;
}

function* violationsOfCopy(body, deliveries) {
  const inOrder = deliveries.toSorted((a, b) => a.count - b.count);
  const deletedBy = Math.min(...deliveries.map((delivery) => delivery.deletedBy));
  for (const [at, later] of inOrder.entries()) {
    const earlier = inOrder[at - 1];
    if (earlier === undefined) continue;
    if (earlier.count === later.count) yield `${body} had a receive count twice`;
    else if (later.began > deletedBy || isDeletedInTime(earlier))
      yield `${body} came again after it was deleted`;
    else if (later.ended < earlier.hiddenUntil - SLACK_MS) yield `${body} came again while it was hidden`;
  }
}

/** One receive may return consecutive messages of a group. All earlier messages must have been deleted. */
function* violationsOfGroup(deliveries) {
  const byNumber = groupBy(deliveries, ({ number }) => number);
  for (const [at, one] of deliveries.entries()) {
    const precedes = (other) =>
      other.deletedFrom < one.ended || (other === deliveries[at - 1] && other.request === one.request);
    const before = byNumber.get(one.number - 1);
    if (before !== undefined && !before.some(precedes))
      yield `${one.body} overtook ${before[0].body} of its group`;
    const outUntil = Math.min(one.hiddenUntil - SLACK_MS, one.deletedFrom);
    for (const other of deliveries) {
      if (other.body !== one.body && other.began >= one.hiddenFrom && other.ended <= outUntil)
        yield `${other.body} was out beside ${one.body} of its group`;
    }
  }
}

function groupBy(items, keyOf) {
  const groups = new Map();
  for (const item of items) {
    const key = keyOf(item);
    if (groups.has(key)) groups.get(key).push(item);
    else groups.set(key, [item]);
  }
  return groups;
}
