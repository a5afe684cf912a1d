import { setTimeout as sleep } from 'node:timers/promises';
import { formatBytes } from '../../base/index.ts';
import { type DaemonAddress, fetchApi } from '../../client/index.ts';
import { type RecoveryPlan, v1 } from '../../contract/index.ts';
import { formatUtcTime, printable, printPlain, printTable } from '../output.ts';
import { POLL_MS, retryDuringOutage } from '../polling.ts';
import { ageOf, shortId } from '../volume/output.ts';

/** The wait ends when no further service has become ready for this long. */
const START_TIMEOUT_MS = 5 * 60_000;

export function printRecoveryPlan(heading: string, { Items, Warnings }: RecoveryPlan): void {
  const rows = Items.map(({ Kind, Name, Hostname, Snapshot }) => {
    const name = Hostname === undefined ? Name : `${Name} of ${Hostname}`;
    if (Snapshot === undefined) return [Kind, name, 'no backup', '-', '-', '-'];
    const { ID, Time, SizeBytes } = Snapshot;
    return [Kind, name, ageOf(Time), formatUtcTime(Time), formatBytes(SizeBytes), shortId(ID)];
  });
  printPlain('', heading, '');
  printTable(['KIND', 'NAME', 'AGE', 'SAVED', 'SIZE', 'SNAPSHOT'], rows);
  printPlain('', ...Warnings.map((warning) => `Warning: ${warning}`));
  if (Items.some(({ Snapshot }) => Snapshot === undefined))
    printPlain('The services whose data has no backup wait until you supply it or give it up.');
}

/** Waits until the data is back and the services are ready, or until nothing more happens without the user. Returns what is still wrong. */
export async function followRecovery(daemon: DaemonAddress, report: (line: string) => void): Promise<string[]> {
  let reported: readonly string[] = [];
  let fewest = { count: Number.POSITIVE_INFINITY, at: 0 };
  for (;;) {
    const { IsWorking, Volumes, Services } = await retryDuringOutage('recovery', () =>
      fetchApi(daemon, v1('GET /recovery')),
    );
    if (!IsWorking && Services.length < fewest.count) fewest = { count: Services.length, at: performance.now() };
    const unready = Services.map(({ Name, Reason }) => `${Name}: ${Reason}`);
    if (!IsWorking && (Services.length === 0 || performance.now() - fewest.at > START_TIMEOUT_MS))
      return [...Volumes.map(({ Message }) => Message), ...unready].map(printable);
    const lines = [...Volumes.map(({ Message }) => Message), ...(IsWorking ? [] : unready)];
    for (const line of lines) if (!reported.includes(line)) report(line);
    reported = lines;
    await sleep(POLL_MS);
  }
}
