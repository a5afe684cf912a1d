import type { Clock, Instant } from '../../base/index.ts';
import type { Run } from './inspect.ts';
import { hasTproxy, WITHOUT_TPROXY } from './rule-kinds.ts';

/** For how long a no counts, ms: the try may have failed for another reason, and a module may have come since. */
export const NO_HOLDS_MS = 60_000;

export interface TproxyProbeOptions {
  readonly run: Run;
  readonly clock: Pick<Clock, 'now'>;
  readonly log: { readonly warn: (facts: Readonly<Record<string, unknown>>, event: string) => void };
}

/** As `hasTproxy`, for each change of the networks: a yes is kept, a no for a while, and the first one is logged. Never rejects. */
export function tproxyProbe({ run, clock, log }: TproxyProbeOptions): () => Promise<boolean> {
  let answer: Promise<boolean> | undefined;
  let holdsUntil: Instant = Number.POSITIVE_INFINITY;
  const ask = async (isFirst: boolean): Promise<boolean> => {
    holdsUntil = Number.POSITIVE_INFINITY;
    if (await hasTproxy(run)) return true;
    holdsUntil = clock.now() + NO_HOLDS_MS;
    if (isFirst) log.warn({ effect: WITHOUT_TPROXY }, 'the kernel took no tproxy rule');
    return false;
  };
  return () => {
    if (answer === undefined || clock.now() >= holdsUntil) answer = ask(answer === undefined);
    return answer;
  };
}
