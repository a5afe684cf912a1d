import { isDeepStrictEqual } from 'node:util';
import { unreachable } from '../../src/base/index.ts';
import { median } from '../runner/statistics.ts';
import { describeRows, type MetricId, type Row, type Sizes, type WorkloadId } from './rows.ts';

export const systemIds = ['ruche', 'ruche-docker', 'swarm', 'nomad'] as const;
export type SystemId = (typeof systemIds)[number];

export const systemNames: Readonly<Record<SystemId, string>> = {
  ruche: 'Ruche',
  'ruche-docker': 'Ruche on Docker',
  swarm: 'Docker Swarm',
  nomad: 'Nomad',
};

export interface Machine {
  readonly cpus: number;
  readonly cpuModel: string;
  readonly memoryGib: number;
  readonly kernel: string;
}

export type Outcome =
  /** Times are in milliseconds, and memory is in bytes. */
  | { readonly status: 'ok'; readonly values: Partial<Record<MetricId, number>> }
  | { readonly status: 'failed'; readonly reason: string };

/** One run of one workload on one system. */
export type Trial = Outcome & {
  readonly workload: WorkloadId;
  readonly system: SystemId;
  readonly version: string;
  /** An ISO 8601 timestamp. */
  readonly startedAt: string;
};

/** The contents of a results file. The table and the chart are rendered from it alone. */
export interface Results {
  readonly machine: Machine;
  readonly hasIpvs: boolean;
  readonly sizes: Sizes;
  /** The reason why each system that was selected but not measured was left out. */
  readonly missing: Partial<Record<SystemId, string>>;
  readonly trials: readonly Trial[];
}

/**
 * Replaces the earlier trials of each workload and system that `later` has measured.
 *
 * @throws {Error} If the runs used different machines or sizes, because their results are not comparable.
 */
export function mergeResults(earlier: Results, later: Results): Results {
  for (const field of ['machine', 'sizes'] as const) {
    if (isDeepStrictEqual(earlier[field], later[field])) continue;
    const [before, after] = [earlier, later].map((results) => JSON.stringify(results[field]));
    throw new Error(`cannot merge results with a different "${field}": the file has ${before}, this run has ${after}`);
  }
  const isReplaced = (old: Trial) =>
    later.trials.some(({ workload, system }) => workload === old.workload && system === old.system);
  const trials = [...earlier.trials.filter((trial) => !isReplaced(trial)), ...later.trials];
  const missing = Object.entries({ ...earlier.missing, ...later.missing }).filter(
    ([id]) => !trials.some(({ system }) => system === id),
  );
  return { ...later, hasIpvs: earlier.hasIpvs || later.hasIpvs, missing: Object.fromEntries(missing), trials };
}

/** Returns why a system cannot run a workload, or `undefined` if it can. */
export function unsupportedReason(workload: WorkloadId, system: SystemId, hasIpvs: boolean): string | undefined {
  if (workload === 'health-checks' && system === 'nomad') return 'it needs Consul to run a command as a health check';
  if (workload !== 'failed-requests') return undefined;
  if (system === 'nomad') return 'it has no load balancer';
  if (system === 'swarm' && !hasIpvs) return 'its load balancer requires IPVS, which this kernel does not have';
  return undefined;
}

export type Cell = { readonly system: SystemId } & (
  | { readonly status: 'ok'; readonly value: number; readonly samples: readonly number[]; readonly isBest: boolean }
  | { readonly status: 'failed' | 'n/a'; readonly reason: string }
);

export interface Summary {
  readonly systems: readonly SystemId[];
  readonly rows: readonly (Row & { readonly cells: readonly Cell[] })[];
}

/** Computes the median of each cell. It omits the systems and workloads that have no trials. */
export function summarizeResults({ trials, sizes, hasIpvs }: Results): Summary {
  const systems = systemIds.filter((id) => trials.some(({ system }) => system === id));
  const conditions = { hasSwarm: systems.includes('swarm'), hasNomad: systems.includes('nomad'), hasIpvs };
  const rows = describeRows(sizes, conditions)
    .filter((row) => trials.some(({ workload }) => workload === row.workload))
    .map((row) => {
      const cells = systems.map((system) => summarizeCell(row, system, trials, hasIpvs));
      const values = cells.flatMap((cell) => (cell.status === 'ok' ? [cell.value] : []));
      // Values that look the same after rounding share the first place.
      const best = values.length > 1 ? formatValue(Math.min(...values), row.unit) : undefined;
      const rank = (cell: Cell) =>
        cell.status === 'ok' ? { ...cell, isBest: formatValue(cell.value, row.unit) === best } : cell;
      return { ...row, cells: cells.map(rank) };
    });
  return { systems, rows };
}

/** One failed trial makes the cell a failure, because the median of the other trials would hide it. */
function summarizeCell(row: Row, system: SystemId, all: readonly Trial[], hasIpvs: boolean): Cell {
  const reason = unsupportedReason(row.workload, system, hasIpvs);
  if (reason !== undefined) return { system, status: 'n/a', reason };
  const trials = all.filter((trial) => trial.workload === row.workload && trial.system === system);
  const failure = trials.find((trial) => trial.status === 'failed');
  if (failure !== undefined) return { system, status: 'failed', reason: failure.reason };
  const samples = trials.flatMap((trial) => (trial.status === 'ok' ? (trial.values[row.metric] ?? []) : []));
  if (samples.length === 0) return { system, status: 'n/a', reason: 'the run did not include this workload' };
  return { system, status: 'ok', value: median(samples), samples, isBest: false };
}

/** Formats a value with two significant digits, or as a whole number if it has more digits than that. */
export function formatValue(value: number, unit: Row['unit']): string {
  const digits = (number: number) =>
    number >= 9.95 ? Math.round(number).toLocaleString('en-US') : number.toPrecision(2);
  switch (unit) {
    case 'ms':
      return value >= 999.5 ? `${digits(value / 1000)} s` : `${digits(value)} ms`;
    case 'bytes':
      return `${digits(value / 2 ** 20)} MiB`;
    default:
      return unreachable(unit);
  }
}

export function formatCell(cell: Cell, unit: Row['unit']): string {
  return cell.status === 'ok' ? formatValue(cell.value, unit) : cell.status;
}

/** Names each system that has trials with its version, which includes its container runtime. */
export function formatVersions(results: Results): string {
  const versions = summarizeResults(results).systems.map((id) => {
    const all = new Set(results.trials.filter(({ system }) => system === id).map(({ version }) => version));
    return `${systemNames[id]} ${[...all].join(' and ')}`;
  });
  return `Versions: ${versions.join('; ')}.`;
}

/** Returns the date of the trials, or their first and last dates if they differ. */
export function formatDates({ trials }: Results): string {
  const dates = trials.map(({ startedAt }) => startedAt.slice(0, 10)).toSorted();
  return dates[0] === dates.at(-1) ? `${dates[0]}` : `${dates[0]} to ${dates.at(-1)}`;
}
