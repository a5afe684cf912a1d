import { planOf, type Scenario } from '../plan/index.ts';
import type { RunResult } from '../run.ts';
import type { Shrunk } from '../shrink/shrink.ts';
import type { Arguments } from './arguments.ts';

const TAIL_LINES = 40;

/** A failing run for a person: what broke, the last lines of its trace, and how to see it again. */
export function failureText(
  result: RunResult,
  { plan, managers, minutes }: Pick<Arguments, 'plan' | 'managers' | 'minutes'>,
): string {
  const { failure, seed, tail } = result;
  const head = `seed ${seed}: ${failure?.invariant} does not hold after ${seconds(failure?.atMs ?? 0)} s:\n  ${failure?.text}`;
  const flags = Object.entries({ seed, plan, managers: managers === 1 ? undefined : managers, minutes }).flatMap(
    ([name, value]) => (value === undefined ? [] : `--${name} ${value}`),
  );
  return `${head}\n\n${tail.slice(-TAIL_LINES).join('\n')}\n\nAgain: npm run sim -- ${flags.join(' ')} --trace\n`;
}

export function shrunkText({ scenario, result, runs }: Shrunk, from: Scenario): string {
  const events = scenario.events.map(
    ({ atMs, fault, request }) => `  ${seconds(atMs)} ${JSON.stringify(fault ?? request)}`,
  );
  return (
    `Shrunk in ${runs} runs from ${from.events.length} events to ${scenario.events.length}; ` +
    `it fails after ${seconds(result.failure?.atMs ?? 0)} s:\n  ${result.failure?.text}\n${events.join('\n')}\n\n` +
    `${result.tail.slice(-TAIL_LINES).join('\n')}\n`
  );
}

/** The shrunk scenario as a plan file that `--plan` takes. */
export function planText(scenario: Scenario): string {
  return `${JSON.stringify(planOf(scenario), undefined, 2)}\n`;
}

/** How often what was reached, by kind. */
export function coverageText(counts: ReadonlyMap<string, number>): string {
  const lines: string[] = [];
  for (const kind of ['fault', 'message', 'branch', 'request', 'answer', 'log']) {
    const found = [...counts].filter(([name]) => name.startsWith(`${kind} `)).sort(([a], [b]) => a.localeCompare(b));
    if (found.length > 0)
      lines.push(`${kind}: ${found.map(([name, count]) => `${name.slice(kind.length + 1)} ${count}`).join(', ')}`);
  }
  return `${lines.join('\n')}\n`;
}

export function seconds(ms: number): string {
  return (ms / 1000).toFixed(3);
}
