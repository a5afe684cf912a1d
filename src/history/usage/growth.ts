/** Predicts when a disk will be full, from its samples in the archive. */
import { createHash } from 'node:crypto';
import type { DiskGrowth, UsagePoint } from '../../model/index.ts';

const HOUR_MS = 3_600_000;
/** The positions of the values in a `diskSeries`. */
const [USED, TOTAL] = [0, 1];

/** The lengths of the periods that are compared. The short ones find a flood of logs on its first day. */
const PERIOD_HOURS = [1, 6, 24];
const PERIODS = 4;
/** A trend is extended by this many of its periods, so a busy afternoon does not predict the next week. */
const PREDICTED_PERIODS = 7;
/** A prediction that has been reported stays until it is this much longer, so that it does not flap. */
const HYSTERESIS = 1.5;

/** How much history `predictFullDisk` reads. */
export const GROWTH_WINDOW_MS = PERIODS * Math.max(...PERIOD_HOURS) * HOUR_MS;

/** Returns the name under which a node records the size of a volume. It is queried like the ID of a service. */
export function volumeSeries(name: string): string {
  return `VOLUME${digestOf(name)}`;
}

/** Returns the name under which a node records the used and the total bytes of a directory's file system. */
export function diskSeries(path: string): string {
  return `DISK${digestOf(path)}`;
}

const digestOf = (text: string) => createHash('sha256').update(text).digest('hex').slice(0, 32);

/**
 * Returns the growth of a disk that would be full within a week.
 *
 * Each period counts with its lowest value, which hides temporary files and rotated logs. Of the differences between
 * them, the median counts, which hides a single jump such as a new image. An import that takes a few hours can cross
 * the boundary of two periods, and would count twice. So the growth must also appear with boundaries half a period later.
 *
 * @param points The points of a `diskSeries`, oldest first. Their ages are in steps of `stepMs`.
 * @param isReported Whether the previous call has returned a result.
 */
export function predictFullDisk(
  points: readonly UsagePoint[],
  stepMs: number,
  isReported = false,
): Omit<DiskGrowth, 'Path'> | undefined {
  const { [USED]: usedBytes = 0, [TOTAL]: totalBytes = 0 } = points.at(-1)?.values ?? [];
  // A disk can be enlarged or replaced.
  const ofDisk = points.filter(({ values }) => Math.abs((values[TOTAL] ?? 0) - totalBytes) < totalBytes / 1_000);
  const predictions = PERIOD_HOURS.flatMap((periodHours) => {
    const steps = (periodHours * HOUR_MS) / stepMs;
    const bytesPerPeriod = Math.min(growthPerPeriod(ofDisk, steps, 0), growthPerPeriod(ofDisk, steps, steps / 2));
    const bytesPerHour = bytesPerPeriod / periodHours;
    const hoursLeft = (totalBytes - usedBytes) / bytesPerHour;
    const horizonHours = periodHours * PREDICTED_PERIODS * (isReported ? HYSTERESIS : 1);
    return bytesPerHour > 0 && hoursLeft <= horizonHours ? { hoursLeft, bytesPerHour } : [];
  });
  const [soonest] = predictions.sort((a, b) => a.hoursLeft - b.hoursLeft);
  if (soonest === undefined) return undefined;
  // Each new value is a Raft write, so the values are rounded.
  const hours = Math.max(1, Math.floor(soonest.hoursLeft));
  return {
    HoursLeft: hours < 48 ? hours : hours - (hours % 24),
    BytesPerDay: Math.ceil(Number((24 * soonest.bytesPerHour).toPrecision(2))),
  };
}

/** Returns 0 unless each period has a sample. */
function growthPerPeriod(points: readonly UsagePoint[], stepsPerPeriod: number, offset: number): number {
  const byPeriod = Map.groupBy(points, ({ age }) => Math.floor((age + offset) / stepsPerPeriod));
  const lowestOf = (period: number) => Math.min(...(byPeriod.get(period) ?? []).map(({ values }) => values[USED] ?? 0));
  const differences = Array.from({ length: PERIODS - 1 }, (_, period) => lowestOf(period) - lowestOf(period + 1));
  if (!differences.every(Number.isFinite)) return 0;
  return differences.sort((a, b) => a - b)[Math.floor(differences.length / 2)] ?? 0;
}
