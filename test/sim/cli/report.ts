import { type Scenario, scenarioToPlan } from '../plan/index.ts';
import type { RunResult } from '../run.ts';
import type { ShrinkResult } from '../shrink/shrink.ts';
import type { Arguments } from './arguments.ts';

const TAIL_LINES = 40;

/** Formats a failed run: the violated invariant, the end of the trace, and the command that reproduces it. */
export function formatFailure(
  result: RunResult,
  { plan, managers, minutes }: Pick<Arguments, 'plan' | 'managers' | 'minutes'>,
): string {
  const { failure, seed, tail } = result;
  const head = `seed ${seed}: invariant ${failure?.invariant} failed after ${formatSeconds(failure?.atMs ?? 0)} s:\n  ${failure?.text}`;
  const flags = Object.entries({ seed, plan, managers: managers === 1 ? undefined : managers, minutes }).flatMap(
    ([name, value]) => (value === undefined ? [] : `--${name} ${value}`),
  );
  return `${head}\n\n${tail.slice(-TAIL_LINES).join('\n')}\n\nTo reproduce: npm run sim -- ${flags.join(' ')} --trace\n`;
}

export function formatShrunk({ scenario, result, runs }: ShrinkResult, original: Scenario): string {
  const events = scenario.events.map(
    ({ atMs, fault, request }) => `  ${formatSeconds(atMs)} ${JSON.stringify(fault ?? request)}`,
  );
  return (
    `Shrunk in ${runs} runs from ${original.events.length} events to ${scenario.events.length}; ` +
    `it fails after ${formatSeconds(result.failure?.atMs ?? 0)} s:\n  ${result.failure?.text}\n${events.join('\n')}\n\n` +
    `${result.tail.slice(-TAIL_LINES).join('\n')}\n`
  );
}

/** Serializes a scenario as a plan file for `--plan`. */
export function formatPlan(scenario: Scenario): string {
  return `${JSON.stringify(scenarioToPlan(scenario), undefined, 2)}\n`;
}

/** Formats the coverage counters, grouped by kind. */
export function formatCoverage(counts: ReadonlyMap<string, number>): string {
  const lines: string[] = [];
  for (const kind of ['fault', 'message', 'branch', 'request', 'response', 'log']) {
    const entries = [...counts].filter(([name]) => name.startsWith(`${kind} `)).sort(([a], [b]) => a.localeCompare(b));
    if (entries.length > 0)
      lines.push(`${kind}: ${entries.map(([name, count]) => `${name.slice(kind.length + 1)} ${count}`).join(', ')}`);
  }
  return `${lines.join('\n')}\n`;
}

export function formatSeconds(ms: number): string {
  return (ms / 1000).toFixed(3);
}
