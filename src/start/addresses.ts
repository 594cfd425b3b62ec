// Checks the addresses in a node's settings before other nodes hear of them.
import { faultOfAddress } from '../peers/address.ts';
import type { Logger } from '../text/logger.ts';
import { formatAddress } from '../text/units.ts';
import { addressWarning } from '../tls/own-address.ts';
import { SettingError, type Settings } from './config.ts';

/** Warns of an address that only this host reaches. Throws SettingError for one that no node can use. */
export function checkAddresses(settings: Settings, takesPeers: boolean, logger: Logger): void {
  const advertised = takesPeers && settings.advertise !== null ? [formatAddress(settings.advertise)] : [];
  for (const [flag, addresses] of [
    ['--advertise', advertised],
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
