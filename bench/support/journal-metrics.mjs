// Reads the counters of the write journal from /metrics.

/** Returns the sums over the nodes at `addresses`. They are NaN for a release without the journal. */
export async function journalCounts(addresses) {
  const pages = await Promise.all(
    addresses.map(async (address) => (await fetch(`http://${address}/metrics`)).text()),
  );
  const total = (name) => {
    const sample = new RegExp(`^sidelog_journal_${name}_total (\\d+)`, 'm');
    return pages.reduce((sum, page) => sum + Number(sample.exec(page)?.[1]), 0);
  };
  return { frames: total('frames'), groups: total('write_groups'), checkpoints: total('checkpoints') };
}
