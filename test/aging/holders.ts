// Names the fields that hold small views of large blocks, from a heap snapshot.
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { pinnedBytes, PROBE_DIR } from './measure.ts';

interface Snapshot {
  readonly snapshot: { readonly meta: { readonly node_fields: string[]; readonly edge_types: [string[]] } };
  readonly nodes: number[];
  readonly edges: number[];
  readonly strings: string[];
}

/** `name` is '' unless the edge is a property or a variable. */
type Visitor = (target: number, name: string) => void;

/** The number of field names that identify a holder. */
const PATH_LENGTH = 3;

/** Returns a function that visits the strong references of a node. */
function edgesOf({
  snapshot: { meta },
  nodes,
  edges,
  strings,
}: Snapshot): (node: number, visit: Visitor) => void {
  const width = meta.node_fields.length;
  const starts = [0];
  for (let at = meta.node_fields.indexOf('edge_count'); at < nodes.length; at += width)
    starts.push(starts.at(-1)! + 3 * nodes[at]!);
  return (node, visit) => {
    for (let at = starts[node]!; at < starts[node + 1]!; at += 3) {
      const type = meta.edge_types[0][edges[at]!];
      const name = type === 'property' || type === 'context' ? strings[edges[at + 1]!]! : '';
      if (type !== 'weak') visit(edges[at + 2]! / width, name);
    }
  };
}

/** Lists the holders of at least `countMin` views. A holder is the end of a shortest path, such as `slot.replica.uid`. */
export async function pinningHolders(pid: number, countMin: number): Promise<string[]> {
  const file = join(PROBE_DIR, `${pid}.heapsnapshot`);
  await pinnedBytes(pid, file);
  const snapshot: Snapshot = JSON.parse(readFileSync(file, 'utf8'));
  const visitEdges = edgesOf(snapshot);
  const { nodes, strings } = snapshot;
  const fields = snapshot.snapshot.meta.node_fields;
  const nameOf = (node: number): string => strings[nodes[node * fields.length + fields.indexOf('name')]!]!;
  let list = -1;
  for (let node = 0; list < 0; node++) {
    if (node * fields.length >= nodes.length) throw new Error('the snapshot lacks the views of the probe');
    visitEdges(node, (target, name) => {
      if (name === 'probedViews') list = target;
    });
  }
  const paths = new Map<number, string[]>([[0, []]]);
  for (const [node, path] of paths) {
    // The probe's own variables are not holders.
    if (node === list || ['(Stack roots)', '(Handle scope)'].includes(nameOf(node))) continue;
    visitEdges(node, (target, name) => {
      if (!paths.has(target)) paths.set(target, name === '' ? path : [...path, name].slice(-PATH_LENGTH));
    });
  }
  const counts = new Map<string, number>();
  visitEdges(list, (view) => {
    const holder = paths.get(view)?.join('.');
    if (holder !== undefined && /Buffer|Uint8Array/.test(nameOf(view)))
      counts.set(holder, (counts.get(holder) ?? 0) + 1);
  });
  return [...counts]
    .filter(([, count]) => count >= countMin)
    .sort((a, b) => b[1] - a[1])
    .map((row) => row.join(': '));
}
