// Whether other nodes can use an address. Checked where one comes in: from a flag, and from a node that joins
// or has moved. An address goes into the catalog, where a bad one would meet every node at every start.

/** Gossip carries no longer one. */
const SIZE_MAX = 260;

/** Why no node can connect or send to this address, for people; '' = it may be tried. */
export function faultOfAddress(address: string): string {
  const port = /^(?:\[[^\]]+\]|[^:[\]]+):(\d{1,5})$/.exec(address)?.[1];
  const isPlain = address.length <= SIZE_MAX && /^[\x21-\x7e]*$/.test(address);
  if (port === undefined || !isPlain) return 'it is not of the form HOST:PORT, in ASCII without spaces';
  return Number(port) >= 1 && Number(port) <= 65_535 ? '' : 'its port is not between 1 and 65535';
}
