/** Has the user accept what a plan gives up. `--yes` does not, because pipelines always pass it. */
import { InvalidArgumentError, Option } from 'commander';
import { formatShellArgument } from '../../../base/index.ts';
import {
  OMISSION_CODES,
  type Omission,
  openOmissions,
  type Plan,
  rollbackObstacle,
  type StackChange,
} from '../../../contract/index.ts';
import { printable } from '../../shared/output.ts';
import { confirm } from '../../shared/prompt.ts';
import { stackCliError } from './errors.ts';

/** The commit differs in every release of a stack that shows one branch after another. */
const ANY_COMMIT = 'commit:any';

export function acceptOption(): Option {
  const description = 'Give up one thing that the stack has, as the plan names it (repeatable). --yes does not do that';
  return new Option('--accept <code:name>', description).argParser((text, earlier: readonly string[] = []) => {
    if (OMISSION_CODES.some((code) => text.startsWith(`${code}:`) && text !== `${code}:`)) return [...earlier, text];
    throw new InvalidArgumentError(`Expected CODE:NAME, with one of these codes: ${OMISSION_CODES.join(', ')}.`);
  });
}

/** Returns those of a checkout's omissions that no `--accept` names. The manager does the same for its own. */
export function unaccepted(omissions: readonly Omission[], accepted: readonly string[] = []): Omission[] {
  const isAccepted = (key: string) =>
    accepted.includes(key) || (key.startsWith('commit:') && accepted.includes(ANY_COMMIT));
  return omissions.filter(({ Accept }) => !isAccepted(Accept));
}

/**
 * Asks about each omission of a plan, and returns the answers as values of `--accept`.
 *
 * @param risks What `--yes` would have to confirm too, so that one error names all that is missing.
 * @throws {RucheError} `stack-plan-omits` without a terminal.
 */
export async function confirmOmissions(plan: Plan, risks: readonly string[]): Promise<string[]> {
  const open = openOmissions(plan);
  const keys = [...new Set(open.map(({ Accept }) => Accept))];
  if (open.length > 0 && !process.stdin.isTTY) {
    const options = [
      ...(risks.length > 0 ? ['--yes'] : []),
      ...keys.map((key) => `--accept ${formatShellArgument(key)}`),
    ];
    const messages = open.map(({ Message }) => printable(Message));
    throw stackCliError('stack-plan-omits', { messages, options: printable(options.join(' ')) });
  }
  for (const { Message } of open) await confirm(printable(`${Message}. Do you want that?`));
  return keys;
}

/** The manager refuses this too, but a plan without any work is never sent to it. */
export function refuseEmptyRollback(change: StackChange, plan: Plan): void {
  const obstacle = change.action === 'rollback' && !change.body.Data ? rollbackObstacle(plan) : undefined;
  if (obstacle !== undefined) throw stackCliError('stack-plan-refused', { obstacle: printable(obstacle) });
}
