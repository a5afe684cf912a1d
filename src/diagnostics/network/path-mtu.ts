import { messageOf } from '../../base/index.ts';
import { quoteCommand } from '../../model/index.ts';
import { mtuAt } from '../../network/index.ts';
import { respondsToPing } from './probes.ts';

/** No link between hosts has a larger MTU. Only loopback does. */
const MAX_LINK_MTU = 9_216;

export interface ManagerPath {
  /** The manager's host, without a port. */
  readonly manager: string;
  /** This node's data path address. */
  readonly localAddress: string;
}

export interface Probe {
  readonly mtuAt: typeof mtuAt;
  readonly respondsToPing: typeof respondsToPing;
}

/**
 * Logs a warning if the path MTU to a manager is below the MTU of the local interface. In that case, connections
 * between tasks are established but then hang.
 *
 * Logs nothing if the manager does not reply to pings of any size. Never rejects.
 */
export async function warnOnLowPathMtu(
  { manager: address, localAddress }: ManagerPath,
  log: { readonly warn: (fields: Readonly<Record<string, unknown>>, message: string) => void },
  probe: Probe = { mtuAt, respondsToPing },
): Promise<void> {
  const bytes = probe.mtuAt(localAddress);
  if (bytes === undefined || bytes > MAX_LINK_MTU) return;
  try {
    if (!(await probe.respondsToPing({ address }))) return;
    if (await probe.respondsToPing({ address }, bytes)) return;
    const fix = `set the MTU of the interface with address ${localAddress} to the path MTU; run ${quoteCommand({ Kind: 'check-network' })} to check all nodes`;
    log.warn(
      { manager: address, bytes, fix },
      'path MTU to the manager is below the interface MTU; large overlay packets will be dropped',
    );
  } catch (error) {
    log.warn({ manager: address, reason: messageOf(error) }, 'failed to check the path MTU to the manager');
  }
}
