import { messageOf } from '../../base/index.ts';
import type { ClusterLog, ClusterLogOptions } from './raft-driver.ts';

/** How long a leader that stops waits for another one to take over, ms. */
const HAND_OVER_MS = 2_000;

type Handing = Pick<ClusterLog, 'transferLeadership' | 'onLeadership'>;

/** Hands the lead to another member, and resolves when that one has it, or has let it lie for too long. */
export async function handOver(
  member: Handing,
  options: Pick<ClusterLogOptions, 'id' | 'clock' | 'log'>,
): Promise<void> {
  try {
    member.transferLeadership();
  } catch (error) {
    options.log.info({ reason: messageOf(error) }, 'lead not handed over');
    return;
  }
  await new Promise<void>((resolve) => {
    const stopTimer = options.clock.after(HAND_OVER_MS, () => {
      options.log.info({ reason: `nobody took it within ${HAND_OVER_MS} ms` }, 'lead not handed over');
      done();
    });
    const leave = member.onLeadership(({ leader }) => {
      if (leader !== options.id) done();
    });
    const done = () => {
      stopTimer();
      leave();
      resolve();
    };
  });
}
