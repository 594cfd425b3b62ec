// Asks the cluster what `sidelog cluster recover` would lose, and formats the response.
import { ProtocolError } from '../../wire/errors.ts';
import type { OptionValues } from '../command.ts';
import { withClient } from '../connection.ts';

export interface Preview {
  /** What the recovery does. It is '' if the log needs none, and null if the server did not say. */
  readonly effect: string | null;
  readonly losses: readonly string[];
}

export function previewRecovery(name: string, values: OptionValues): Promise<Preview> {
  return withClient(values, async (client) => {
    try {
      return await client.logs.previewRecovery(name);
    } catch (error) {
      const code = error instanceof ProtocolError ? error.code : '';
      if (code !== 'FORBIDDEN' || values['accept-loss'] === true) throw error;
      return unchecked('the check needs the permission admin');
    }
  });
}

function unchecked(reason: string): Preview {
  return { effect: null, losses: [`the replicas were not checked, because ${reason}`] };
}

export function listLosses(losses: readonly string[]): string[] {
  return losses.map((loss) => `  - ${loss}`);
}
