import type { Difference } from './difference.ts';
import type { ReplayedCall, ReplayResult } from './player.ts';

/** The discrepancies between a run and the list of intentional differences. The run passes if all lists are empty. */
export interface Verdict {
  /** Unlisted mismatches with the recording, and waits that timed out. */
  readonly unexpected: readonly string[];
  /** Calls that match the recording although a difference is listed, which means that the entry is stale. */
  readonly stale: readonly string[];
  /** Listed differences that apply to no call in the replayed groups. */
  readonly unused: readonly string[];
}

/** Compares a run with the intentional differences. `groups` lists the groups that were replayed. */
export function evaluateRun(run: ReplayResult, differences: readonly Difference[], groups: readonly string[]): Verdict {
  const unexpected = run.waitsTimedOut.map((wait) => `${wait}: wait timed out`);
  const stale: string[] = [];
  const used = new Set<Difference>();
  for (const call of run.calls) {
    const listed = differences.filter((difference) => appliesTo(difference, call));
    for (const difference of listed) used.add(difference);
    if (call.mismatches.length === 0) {
      if (listed.some(({ mayMatch }) => mayMatch !== true)) stale.push(callTitle(call));
      continue;
    }
    const unlisted = call.mismatches.filter(
      (text) => !listed.some(({ expectedMismatches }) => expectedMismatches.some((pattern) => matches(pattern, text))),
    );
    if (unlisted.length > 0) unexpected.push(`${callTitle(call)}\n    ${unlisted.join('\n    ')}`);
  }
  const unused = differences
    .filter((difference) => groups.includes(difference.group) && !used.has(difference))
    .map(({ group, calls }) => `${group}: ${calls.join(' | ')}`);
  return { unexpected, stale, unused };
}

function appliesTo(difference: Difference, call: ReplayedCall): boolean {
  return difference.group === call.group && difference.calls.some((pattern) => matches(pattern, call.name));
}

function matches(pattern: string | RegExp, text: string): boolean {
  return typeof pattern === 'string' ? pattern === text : pattern.test(text);
}

function callTitle(call: ReplayedCall): string {
  return `${call.group}: ${call.name}`;
}
