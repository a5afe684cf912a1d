import { unreachable } from '../../base/index.ts';
import type { RecoveryPoint, StandbyStatus } from '../protection.ts';

const UNITS_MS = { days: 86_400_000, h: 3_600_000, min: 60_000 };

/** Formats the age of a copy, such as `8 s` or `3 h`. It rounds up, so that it never understates a loss. */
export function formatCopyAge(ageMs: number): string {
  const [unit, sizeMs] = Object.entries(UNITS_MS).find(([, each]) => ageMs >= 2 * each) ?? ['s', 1_000];
  return `${Math.ceil(ageMs / sizeMs)} ${unit}`;
}

/** Describes a standby in a few words, such as `node2 (8 s old)`. */
export function describeStandby({ State, Hostname, AgeMs = 0, Problem }: StandbyStatus): string {
  switch (State) {
    case 'current':
      return `${Hostname} (${formatCopyAge(AgeMs)} old)`;
    case 'behind':
      return `${Hostname} (behind, ${formatCopyAge(AgeMs)} old)`;
    case 'copying':
      return `${Hostname} (${Problem === undefined ? 'copying' : 'no copy'})`;
    case 'unreachable':
      return `${Hostname} (${Problem === undefined ? 'no response yet' : 'unreachable'})`;
    case 'missing':
      return 'missing';
    default:
      return unreachable(State);
  }
}

/** Completes the sentence "It would lose ...". */
export function describeDataLoss({ Source, Volume, AgeMs = 0 }: RecoveryPoint): string {
  switch (Source) {
    case 'replicas':
      return 'nothing (replicated)';
    case 'standby':
    case 'backup':
      return `the last ${formatCopyAge(AgeMs)} (${Source})`;
    case 'none':
      return `all of ${Volume}`;
    default:
      return unreachable(Source);
  }
}
