// Builds a node's mirrors from its settings, without connecting them.
import { Mirrors } from '../../features/mirrors/mirrors.ts';
import type { MirrorSettings } from '../../features/mirrors/task.ts';
import type { Features } from '../features.ts';
import type { NodeService } from '../../serve/service.ts';
import { SettingError, type Settings } from '../../start/config.ts';
import { tlsOf, tokenOf } from '../../start/forwards/credentials.ts';
import { checkedConnection, targetOf } from '../../start/forwards/options.ts';
import { Values } from '../../start/forwards/values.ts';
import { SidelogClientUpstream } from '../../features/forwards/targets/sidelog.ts';
import { formatAddress } from '../../text/units.ts';
import type { CertificateSource } from '../../access/forward-certificates.ts';

const CONNECT_MS_MAX = 30_000;

export interface PreparedMirrors {
  readonly certificates: readonly CertificateSource[];
  attach(service: NodeService, features: Features): Mirrors;
}

/** Throws SettingError. */
export function prepareMirrors(settings: Settings): PreparedMirrors {
  if (settings.bucketPool !== null) throw new SettingError('--mirror needs a volume or --bucket, not a pool');
  const certificates: CertificateSource[] = [];
  const configured = settings.mirror.map((given): MirrorSettings => {
    const values = new Values(given, 'mirror');
    const target = targetOf(values);
    if (target.kind !== 'sidelog') throw values.fault('url', 'the source must be sidelog://HOST:PORT/LOG');
    const options = checkedConnection(values, target);
    const followsReplaced = values.choice('onReplaced', 'hold or follow', ['hold', 'follow']) === 'follow';
    if (followsReplaced && values.flag('copyPositions'))
      throw values.fault(
        'onReplaced',
        'it must be hold with copyPositions, or a position could skip records',
      );
    try {
      const [tls, token, address] = [tlsOf(options), tokenOf(options), target.addresses.map(formatAddress)];
      const connect = () => ({ address, token: token(), tls: options.usesTls ? tls() : undefined });
      if (options.usesTls && tls().cert !== undefined)
        certificates.push({ kind: 'mirror', name: given.name, certificate: () => String(tls().cert) });
      return {
        log: given.name,
        sourceLog: target.log,
        url: `sidelog://${address.join(',')}/${target.log}`,
        upstream: new SidelogClientUpstream({ log: target.log, connect, timeoutMs: CONNECT_MS_MAX }),
        followsReplaced,
        position: values.log('position') ?? null,
        copiesPositions: values.flag('copyPositions'),
        ignoresReaders: given.values.copyPositions !== undefined && !values.flag('copyPositions'),
      };
    } catch (error) {
      throw error instanceof RangeError ? new SettingError(`${options.source}: ${error.message}`) : error;
    }
  });
  return { certificates, attach: (service, features) => new Mirrors(service, features, configured) };
}
