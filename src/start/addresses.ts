// Validates the addresses in a node's settings before they are advertised to other nodes.
import { faultOfAddress } from '../peers/address.ts';
import type { Logger } from '../text/logger.ts';
import { formatAddress } from '../text/units.ts';
import { addressWarning } from '../tls/own-address.ts';
import { SettingError, type Settings } from './config.ts';

/**
 * Warns about an address that is reachable only from this host. Throws SettingError for an address that no
 * node can use.
 */
export function checkAddresses(settings: Settings, takesPeers: boolean, logger: Logger): void {
  const advertised = takesPeers && settings.advertise !== null ? [formatAddress(settings.advertise)] : [];
  const { kafkaBrokers, kafkaAdvertise } = settings;
  const registered =
    kafkaBrokers === 'cluster' && kafkaAdvertise !== null ? [formatAddress(kafkaAdvertise)] : [];
  for (const [flag, addresses] of [
    ['--advertise', advertised],
    ['--kafka-advertise', registered],
    ['--join', settings.join],
  ] as const) {
    for (const address of addresses) {
      const fault = faultOfAddress(address);
      if (fault !== '') throw new SettingError(`${flag} ${address}: no node can be reached there: ${fault}`);
    }
  }
  const reason = addressWarning(settings);
  if (reason !== '') logger.log('warn', 'not reachable from other hosts', { reason });
}
