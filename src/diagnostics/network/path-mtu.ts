import { messageOf } from '../../base/index.ts';
import { mtuAt } from '../../network/index.ts';
import { answersEcho } from './probes.ts';

/** No way between machines carries more; loopback does. */
const LARGEST_BYTES = 9_216;
/** One that is lost by chance says nothing. */
const TRIES = 3;

export interface Way {
  /** Its host, without a port. */
  readonly manager: string;
  /** This node's address in the data path. */
  readonly own: string;
}

export interface Probe {
  readonly mtuAt: typeof mtuAt;
  readonly answersEcho: typeof answersEcho;
}

/**
 * Warns when the way to a manager swallows packets that this machine takes for small enough: connections of tasks would be made, and then hang.
 * Says nothing where the manager answers no packets of any size. Never rejects.
 */
export async function warnOfNarrowWay(
  { manager: address, own }: Way,
  log: { readonly warn: (fields: Readonly<Record<string, unknown>>, message: string) => void },
  probe: Probe = { mtuAt, answersEcho },
): Promise<void> {
  const bytes = probe.mtuAt(own);
  if (bytes === undefined || bytes > LARGEST_BYTES) return;
  try {
    if (!(await probe.answersEcho({ address }))) return;
    for (let tries = 0; tries < TRIES; tries++) if (await probe.answersEcho({ address }, bytes)) return;
    const mend = `set the MTU of the device with ${own} to what the way carries; ruche network doctor looks at all nodes`;
    log.warn({ manager: address, bytes, mend }, 'the way to the manager loses large packets: those of networks too');
  } catch (error) {
    log.warn({ manager: address, reason: messageOf(error) }, 'way to the manager not looked at');
  }
}
