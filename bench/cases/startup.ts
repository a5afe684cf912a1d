import { execFile } from 'node:child_process';
import { readFileSync } from 'node:fs';
import { promisify } from 'node:util';
import { alternate, type Bench } from '../runner/bench.ts';
import { summarize } from '../runner/statistics.ts';

/** The kernel reports CPU time in ticks, so each sample is the mean of several runs. */
const TICK_MS = 10;
const RUNS_PER_SAMPLE = 5;

/** One command line for each program of the bundle. */
const COMMANDS = ['--version', 'deploy --help', 'daemon --help', '--help'];

/** Measures how much CPU time a command needs before it can start its work. */
export const bench: Bench = {
  name: 'startup',
  description: 'CPU time of commands that only start; baseline: an empty Node.js program',
  async *run({ quick, signal }) {
    for (const command of COMMANDS) {
      const pair = {
        measure: () => meanCpuMs(['dist/ruche.mjs', ...command.split(' ')]),
        baseline: () => meanCpuMs(['--input-type=module', '--eval', '']),
      };
      const { samples, baseline } = await alternate(quick ? 3 : 10, pair, signal);
      if (samples.length > 0)
        yield summarize({ bench: 'startup', case: `ruche ${command}`, unit: 'ms' }, samples, baseline);
    }
  },
};

async function meanCpuMs(args: readonly string[]): Promise<number> {
  const before = cpuMsOfChildren();
  // The environment is empty, because a code cache or extra certificates would change the result.
  for (let run = 0; run < RUNS_PER_SAMPLE; run++) await promisify(execFile)(process.execPath, args, { env: {} });
  return (cpuMsOfChildren() - before) / RUNS_PER_SAMPLE;
}

/** Returns the sum of `cutime` and `cstime`. See proc_pid_stat(5). */
function cpuMsOfChildren(): number {
  const stat = readFileSync('/proc/self/stat', 'utf8');
  const fieldsAfterName = stat.slice(stat.lastIndexOf(')') + 2).split(' ');
  const [userTicks, systemTicks] = fieldsAfterName.slice(13, 15);
  return (Number(userTicks) + Number(systemTicks)) * TICK_MS;
}
