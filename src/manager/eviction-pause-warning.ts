import type { ManagerLog } from '../replication/index.ts';
import type { Commit } from '../store/index.ts';

/** Tells the log when so many nodes vanished together that what they ran is left there for a while. */
export function noteBrake({ changes, storeTime }: Commit, log: ManagerLog): void {
  for (const { table, before, after } of changes) {
    const brake = table === 'cluster' ? after?.Internal.Brake : undefined;
    if (brake === undefined || table !== 'cluster' || brake === before?.Internal.Brake) continue;
    const { Lost: lost, Of: of, Until } = brake;
    log.warn({ lost, of, holdMs: Until - storeTime }, 'many nodes lost at once: their tasks are not replaced yet');
  }
}
