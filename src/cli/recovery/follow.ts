import { setTimeout as sleep } from 'node:timers/promises';
import { formatBytes } from '../../base/index.ts';
import { type DaemonAddress, fetchApi } from '../../client/index.ts';
import { type RecoveryPlan, type RecoveryProgress, v1 } from '../../contract/index.ts';
import { formatUtcTime, printable, printPlain, printTable } from '../output.ts';
import { POLL_MS, retryDuringOutage } from '../polling.ts';
import { ageOf, shortId } from '../volume/output.ts';

/** The wait ends when nothing has made progress for this long. */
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

/** Distinguishes a slow recovery from one that is stuck. A service that keeps failing makes no progress, even if its errors differ. */
export class StallDetector {
  readonly #transferReports = new Set<string>();
  #fewestUnready = Number.POSITIVE_INFINITY;
  #progressAt = 0;

  isStalled({ IsWorking, Services }: RecoveryProgress, nowMs: number): boolean {
    const newReports = Services.filter(({ IsFetchingImage }) => IsFetchingImage)
      .map(({ Name, Reason }) => `${Name}: ${Reason}`)
      .filter((report) => !this.#transferReports.has(report));
    for (const report of newReports) this.#transferReports.add(report);
    if (IsWorking || newReports.length > 0 || Services.length < this.#fewestUnready) this.#progressAt = nowMs;
    // The services that wait for data are not listed yet.
    this.#fewestUnready = IsWorking ? Number.POSITIVE_INFINITY : Math.min(this.#fewestUnready, Services.length);
    return nowMs - this.#progressAt > START_TIMEOUT_MS;
  }
}

/**
 * Waits until the data is back and the services are ready, or until nothing more happens without the user. Returns what is still wrong.
 *
 * @param awaited The names of the services to wait for. The default is all of them.
 */
export async function followRecovery(
  daemon: DaemonAddress,
  report: (line: string) => void,
  awaited?: readonly string[],
): Promise<string[]> {
  let reported: readonly string[] = [];
  const detector = new StallDetector();
  for (;;) {
    const progress = await retryDuringOutage('recovery', () => fetchApi(daemon, v1('GET /recovery')));
    const { IsWorking, Volumes } = progress;
    const Services = progress.Services.filter(({ Name }) => awaited?.includes(Name) ?? true);
    const unready = Services.map(({ Name, Reason }) => `${Name}: ${Reason}`);
    if ((!IsWorking && Services.length === 0) || detector.isStalled({ ...progress, Services }, performance.now()))
      return [...Volumes.map(({ Message }) => Message), ...unready].map(printable);
    const lines = [...Volumes.map(({ Message }) => Message), ...(IsWorking ? [] : unready)];
    for (const line of lines) if (!reported.includes(line)) report(line);
    reported = lines;
    await sleep(POLL_MS);
  }
}
