// npm run sim, npm run soak
import { existsSync, readFileSync } from 'node:fs';
import { messageOf } from '../../../src/base/index.ts';
import { checkFaults } from '../faults/draw.ts';
import { clusterPlan, defaultPlan, namedPlans, type Plan, parsePlan } from '../plan/index.ts';
import { type Arguments, parseArguments, usage } from './arguments.ts';
import { selfTest } from './self-test.ts';
import { simulate } from './simulate.ts';
import { soak } from './soak.ts';

/** What a shell sees of a process that SIGINT ended. */
const INTERRUPTED = 130;

const interrupted = new AbortController();
process.once('SIGINT', () => interrupted.abort());
process.once('SIGTERM', () => interrupted.abort());
process.stdout.on('error', (error: NodeJS.ErrnoException) => {
  // Who read it has seen enough, as `head` does.
  if (error.code !== 'EPIPE') throw error;
  interrupted.abort();
});

const exitCode = await run();
process.exitCode = interrupted.signal.aborted ? INTERRUPTED : exitCode;

async function run(): Promise<number> {
  let given: Arguments;
  let plan: Plan;
  try {
    given = parseArguments(process.argv.slice(2));
    plan = readPlan(given);
  } catch (error) {
    process.stderr.write(`${messageOf(error)}\n\n${usage}`);
    return 2;
  }
  const shell = { plan, signal: interrupted.signal, write: (text: string) => void process.stdout.write(text) };
  if (given.help) {
    shell.write(usage);
    return 0;
  }
  if (given.selfTest) return selfTest(given, shell);
  if (given.soak !== undefined) return soak(given, given.soak, shell);
  return simulate(given, shell);
}

function readPlan({ plan, managers, minutes }: Arguments): Plan {
  const usual = managers === 1 ? defaultPlan : clusterPlan(managers);
  const read = plan === undefined ? usual : (namedPlans.find(({ name }) => name === plan) ?? planIn(plan));
  return minutes === undefined ? read : { ...read, turmoilMs: Math.round(minutes * 60_000) };
}

function planIn(file: string): Plan {
  if (!existsSync(file)) throw new Error(`${file} is neither a file nor the name of a plan`);
  const plan = parsePlan(readFileSync(file, 'utf8'));
  checkFaults(plan);
  return plan;
}
