import { parseArgs } from 'node:util';
import { type SystemId, systemIds } from './results.ts';
import { fullSizes, quickSizes, type Sizes, type WorkloadId, workloadIds } from './rows.ts';

export const USAGE = `Usage: npm run bench -- compare [OPTIONS]

  --systems LIST      Run only these systems: ${systemIds.join(', ')}
  --workloads LIST    Run only these workloads: ${workloadIds.join(', ')}
  --runtime NAME      Start Ruche's tasks with runc or crun (default: as on Debian 13)
  --rounds N          Run everything N times and report the medians (default 1)
  --quick             Use small sizes, to check that the benchmark works
  --busy-replicas N   Set the number of replicas in busy-update (default ${fullSizes.busyReplicas})
  --output DIRECTORY  Save the results here (default bench-results/compare-TIMESTAMP)
  --merge FILE        Start from the results in FILE, and replace those that are run again
  --render FILE       Render the results in FILE without measuring
  --write             Also update README.md and the documentation
`;

export interface Options {
  readonly systems: readonly SystemId[];
  readonly workloads: readonly WorkloadId[];
  readonly runtime: 'runc' | 'crun' | undefined;
  readonly rounds: number;
  readonly sizes: Sizes;
  readonly output: string | undefined;
  readonly merge: string | undefined;
  readonly render: string | undefined;
  readonly write: boolean;
}

/** @throws {Error} If an option is unknown, has an invalid value or conflicts with another option. */
export function parseOptions(args: readonly string[]): Options {
  const { values } = parseArgs({
    args: [...args],
    options: {
      systems: { type: 'string' },
      workloads: { type: 'string' },
      runtime: { type: 'string' },
      rounds: { type: 'string' },
      quick: { type: 'boolean' },
      'busy-replicas': { type: 'string' },
      output: { type: 'string' },
      merge: { type: 'string' },
      render: { type: 'string' },
      write: { type: 'boolean' },
    },
  });
  const { runtime, output, merge, render, quick = false, write = false } = values;
  const conflict = Object.keys(values).find((name) => !['render', 'output', 'write'].includes(name));
  if (render !== undefined && conflict !== undefined)
    throw new Error(`--render measures nothing, so it cannot be combined with --${conflict}`);
  if (quick && write) throw new Error('--write cannot be combined with --quick, whose sizes are too small to publish');
  if (runtime !== undefined && runtime !== 'runc' && runtime !== 'crun')
    throw new Error(`--runtime accepts runc or crun, but not "${runtime}"`);
  const sizes = quick ? quickSizes : fullSizes;
  return {
    systems: parseList('--systems', values.systems, systemIds),
    workloads: parseList('--workloads', values.workloads, workloadIds),
    runtime,
    rounds: parseCount('--rounds', values.rounds) ?? 1,
    sizes: { ...sizes, busyReplicas: parseCount('--busy-replicas', values['busy-replicas']) ?? sizes.busyReplicas },
    output,
    merge,
    render,
    write,
  };
}

function parseList<T extends string>(option: string, list: string | undefined, known: readonly T[]): readonly T[] {
  if (list === undefined) return known;
  const names = list.split(',');
  const unknown = names.find((name) => !known.some((id) => id === name));
  if (unknown !== undefined) throw new Error(`${option} accepts ${known.join(', ')}, but not "${unknown}"`);
  return known.filter((id) => names.includes(id));
}

function parseCount(option: string, text: string | undefined): number | undefined {
  if (text === undefined) return undefined;
  if (!/^[1-9]\d*$/.test(text)) throw new Error(`${option} must be a positive integer, but it is "${text}"`);
  return Number(text);
}
