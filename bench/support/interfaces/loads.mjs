// The values that the cells send, and what each kind of load needs. servers.mjs explains `needs` and `leaves`.
export const HEADERS = [
  ['type', 'order.created'],
  ['request', '4bf92f3577b34da6a3ce929d0e0e4736'],
];
/** Each value has this text once. */
export const MARKER = 'ord_81';
/** `stored` is the number of records in a log that is read, or in a file that is imported. */
export const SHAPES = {
  '30B': { value: JSON.stringify({ id: MARKER, state: 'paid' }), stored: 200_000 },
  '1.5KB': { value: orderOf(16), stored: 40_000 },
  '6KB-ja': {
    value: JSON.stringify({ id: MARKER, text: '吾輩は猫である。名前はまだ無い。\n'.repeat(120) }),
    stored: 10_000,
  },
  '200KB': { value: orderOf(2100), stored: 300 },
};
export const [SMALL, MEDIUM, TEXT, LARGE] = Object.keys(SHAPES);
export const ALL = [SMALL, MEDIUM, TEXT, LARGE];
export const WRITE = { needs: 'empty', leaves: 'records' };
export const READ = { needs: 'records', isReadOnly: true };
/** `before` lists the driver's untimed operations. The last release cannot run a load that `isNew`. */
export const LOADS = {
  append: WRITE,
  bulk: WRITE,
  follow: WRITE,
  connect: WRITE,
  read: READ,
  table: { ...READ, needs: 'table' },
  enqueue: { needs: 'tasks', before: ['open'], leaves: 'records' },
  work: { needs: 'tasks', before: ['open', 'fill'], leaves: 'done' },
  step: { needs: 'tasks', before: ['open', 'fill'], leaves: 'done' },
  idempotent: WRITE,
  tenants: { needs: 'tasks', before: ['open', 'fillTenants'], leaves: 'done' },
  limits: { needs: 'tasks', before: ['openWithLimits', 'fill'], leaves: 'done', isNew: true },
  schedule: { needs: 'tasks', before: ['open'] },
  debounce: { needs: 'tasks', before: ['open'], isNew: true },
  due: { needs: 'tasks', before: ['open'], leaves: 'done' },
  emit: { needs: 'tasks', before: ['openWithResults'] },
  result: { needs: 'tasks', before: ['openWithResults'], leaves: 'done' },
};

function orderOf(itemCount) {
  const itemOf = (_, n) => ({
    sku: `SKU-${n * 7919}`,
    name: `Café table, model ${n}`,
    count: n % 5,
    price: 19.5 + n,
    tags: ['home'],
  });
  return JSON.stringify({
    id: MARKER,
    customer: 'Zoë Müller',
    items: Array.from({ length: itemCount }, itemOf),
  });
}
