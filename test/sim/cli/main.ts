// Entry point of `npm run sim`.
import { existsSync, readFileSync } from 'node:fs';
import { messageOf } from '../../../src/base/index.ts';
import { checkFaults } from '../faults/draw.ts';
import { clusterPlan, defaultPlan, namedPlans, type Plan, parsePlan } from '../plan/index.ts';
import { type Arguments, parseArguments, usage } from './arguments.ts';
import { selfTest } from './self-test.ts';
import { simulate } from './simulate.ts';
import { soak } from './soak.ts';

/** Conventional exit code of a process that was terminated by SIGINT. */
const EXIT_INTERRUPTED = 130;

const interrupted = new AbortController();
process.once('SIGINT', () => interrupted.abort());
process.once('SIGTERM', () => interrupted.abort());
process.stdout.on('error', (error: NodeJS.ErrnoException) => {
  // EPIPE means that the reader, such as `head`, closed the pipe.
  if (error.code !== 'EPIPE') throw error;
  interrupted.abort();
});

const exitCode = await run();
process.exitCode = interrupted.signal.aborted ? EXIT_INTERRUPTED : exitCode;

async function run(): Promise<number> {
  let args: Arguments;
  let plan: Plan;
  try {
    args = parseArguments(process.argv.slice(2));
    plan = readPlan(args);
  } catch (error) {
    process.stderr.write(`${messageOf(error)}\n\n${usage}`);
    return 2;
  }
  const context = { plan, signal: interrupted.signal, write: (text: string) => void process.stdout.write(text) };
  if (args.help) {
    context.write(usage);
    return 0;
  }
  if (args.selfTest) return selfTest(args, context);
  if (args.soak !== undefined) return soak(args, args.soak, context);
  return simulate(args, context);
}

function readPlan({ plan, managers, minutes }: Arguments): Plan {
  const fallback = managers === 1 ? defaultPlan : clusterPlan(managers);
  const selected = plan === undefined ? fallback : (namedPlans.find(({ name }) => name === plan) ?? readPlanFile(plan));
  return minutes === undefined ? selected : { ...selected, faultPhaseMs: Math.round(minutes * 60_000) };
}

function readPlanFile(file: string): Plan {
  if (!existsSync(file)) throw new Error(`${file} is neither a file nor the name of a plan`);
  const plan = parsePlan(readFileSync(file, 'utf8'));
  checkFaults(plan);
  return plan;
}
