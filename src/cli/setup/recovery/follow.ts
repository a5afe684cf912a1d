import { setTimeout as sleep } from 'node:timers/promises';
import { formatBytes, poll } from '../../../base/index.ts';
import { type DaemonAddress, fetchApi } from '../../../client/index.ts';
import { type RecoveryPlan, type RecoveryProgress, v1 } from '../../../contract/index.ts';
import { commandOf } from '../../../model/index.ts';
import { systemClock } from '../../../os/index.ts';
import { formatUtcTime, printable, printPlain, printTable } from '../../shared/output.ts';
import { POLL_MS, retryDuringOutage } from '../../shared/polling.ts';
import { ageOf, shortId } from '../../shared/volumes/output.ts';

/** The wait ends when nothing has made progress for this long. */
const START_TIMEOUT_MS = 5 * 60_000;
/** The proxies and the copies of images can lag behind the tasks. */
const HEALTH_TIMEOUT_MS = 30_000;

export type UnstableService = RecoveryProgress['Services'][number];

export function printRecoveryPlan(heading: readonly string[], { Items, Warnings }: RecoveryPlan): void {
  const rows = Items.map(({ Kind, Name, Hostname, Snapshot }) => {
    const name = Hostname === undefined ? Name : `${Name} of ${Hostname}`;
    if (Snapshot === undefined) return [Kind, name, 'no backup', '-', '-', '-'];
    const { ID, Time, SizeBytes } = Snapshot;
    return [Kind, name, ageOf(Time), formatUtcTime(Time), formatBytes(SizeBytes), shortId(ID)];
  });
  printPlain('', ...heading);
  if (rows.length > 0) {
    printPlain('');
    printTable(['KIND', 'NAME', 'AGE', 'SAVED', 'SIZE', 'SNAPSHOT'], rows);
  }
  printPlain('', ...Warnings.map((warning) => `Warning: ${warning}`));
  if (Items.some(({ Snapshot }) => Snapshot === undefined))
    printPlain('The services whose data has no backup wait until you supply it or discard it.');
}

/** Distinguishes a slow recovery from one that is stuck. A service that keeps failing makes no progress, even if its errors differ. */
export class StallDetector {
  readonly #transferReports = new Set<string>();
  #fewestUnready = Number.POSITIVE_INFINITY;
  #progressAt = 0;

  isStalled({ IsWorking, Services }: RecoveryProgress, nowMs: number, timeoutMs = START_TIMEOUT_MS): boolean {
    const newReports = Services.filter(({ IsFetchingImage }) => IsFetchingImage)
      .map(({ Name, Reason }) => `${Name}: ${Reason}`)
      .filter((report) => !this.#transferReports.has(report));
    for (const report of newReports) this.#transferReports.add(report);
    if (IsWorking || newReports.length > 0 || Services.length < this.#fewestUnready) this.#progressAt = nowMs;
    // The services that wait for data are not listed yet.
    this.#fewestUnready = IsWorking ? Number.POSITIVE_INFINITY : Math.min(this.#fewestUnready, Services.length);
    return nowMs - this.#progressAt > timeoutMs;
  }
}

/**
 * Waits until the data is back and the services are ready, or until nothing more happens without the user. Returns the last progress.
 *
 * @param isAwaited Selects the services to wait for.
 * @param timeoutMs How long to wait without any progress.
 */
export async function followRecovery(
  daemon: DaemonAddress,
  report: (line: string) => void,
  isAwaited: (service: UnstableService) => boolean = () => true,
  timeoutMs?: number,
): Promise<RecoveryProgress> {
  let reported: readonly string[] = [];
  const detector = new StallDetector();
  for (;;) {
    const progress = await retryDuringOutage('recovery', () => fetchApi(daemon, v1('GET /recovery')));
    const { IsWorking, Volumes } = progress;
    const Services = progress.Services.filter(isAwaited);
    if (!IsWorking && Services.length === 0) return progress;
    if (detector.isStalled({ ...progress, Services }, performance.now(), timeoutMs)) return progress;
    const lines = describeMissing({ Volumes, Services: IsWorking ? [] : Services });
    for (const line of lines) if (!reported.includes(line)) report(line);
    reported = lines;
    await sleep(POLL_MS);
  }
}

/** Returns a line for each volume and each service. */
export function describeMissing({ Volumes, Services }: Omit<RecoveryProgress, 'IsWorking'>): string[] {
  const unready = Services.map(({ Name, Reason }) => `${Name}: ${Reason}`);
  return [...Volumes.map(({ Message }) => Message), ...unready].map(printable);
}

/** Gives the cluster a short time to become healthy, and prints a warning if it does not. */
export async function warnIfDegraded(daemon: DaemonAddress): Promise<void> {
  const isHealthy = async () =>
    (await retryDuringOutage('recovery', () => fetchApi(daemon, v1('GET /status')))).Health === 'healthy';
  await poll(systemClock(), { timeoutMs: HEALTH_TIMEOUT_MS, intervalMs: POLL_MS }, isHealthy);
  if (!(await isHealthy())) printPlain(`Warning: the cluster is degraded; run: ${commandOf({ Kind: 'show-status' })}`);
}
