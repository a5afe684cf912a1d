import type { Command } from 'commander';
import type { SubmissionResult } from '../../api/index.ts';
import { formatList } from '../../base/index.ts';
import { type DaemonAddress, fetchApi } from '../../client/index.ts';
import { parseDuration } from '../../model/index.ts';
import { prompt } from '../access/prompt.ts';
import type { ConnectionOptions } from '../connection.ts';
import { cliError } from '../errors.ts';
import { alignColumns, printable } from '../output.ts';
import { stackPath, waitForResult } from './wait.ts';

/** A manager waits up to 45 seconds for registries. */
const REQUEST_TIMEOUT_MS = 90_000;

export interface SubmitFlags extends ConnectionOptions {
  readonly yes?: true;
  readonly detach?: true;
  readonly timeout?: string;
  readonly json?: true;
}

interface Request {
  readonly name: string;
  readonly action: 'deploy' | 'rollback';
  readonly body: object;
}

export function withSubmitOptions(command: Command): Command {
  return command
    .option('-y, --yes', 'Do not prompt before removing services')
    .option('-d, --detach', 'Return as soon as the deployment has started')
    .option('--timeout <duration>', 'Fail after this long without progress (default: 10m)');
}

export function timeoutField({ timeout }: SubmitFlags): { readonly TimeoutSeconds?: number } {
  if (timeout === undefined) return {};
  const seconds = Math.ceil((parseDuration(timeout) ?? 0) / 1e9);
  if (seconds <= 0) throw cliError('duration-flag-invalid', { option: '--timeout', value: timeout });
  return { TimeoutSeconds: seconds };
}

/** Starts a deployment and waits for it. The exit status is 1 unless the new revision runs in the end. */
export async function submitAndWait(daemon: DaemonAddress, request: Request, flags: SubmitFlags): Promise<void> {
  const { name, action, body } = request;
  // The status 404 of a rollback means that the stack or the revision is unknown.
  const options = { body, timeoutMs: REQUEST_TIMEOUT_MS, ...(action === 'deploy' && { since: '0.3' }) };
  const send = (query = '') => fetchApi<SubmissionResult>(daemon, `${stackPath(name)}/${action}${query}`, options);
  if (!flags.yes) await confirmRemovals(await send('?dry-run=true'));
  const result = await send();
  for (const warning of result.Warnings) process.stderr.write(`Warning: ${printable(warning)}\n`);
  const isFinal = result.Unchanged || flags.detach;
  if (!flags.json) process.stdout.write(`${describeSubmission(name, result).join('\n')}\n`);
  else if (isFinal) process.stdout.write(`${JSON.stringify(result, undefined, 2)}\n`);
  if (!isFinal) await waitForResult(daemon, name, result.Revision, flags);
  else if (!result.Unchanged && !flags.json) process.stdout.write(`To follow it, run: ruche stack wait ${name}\n`);
}

export async function confirm(question: string): Promise<void> {
  if (!process.stdin.isTTY) process.stderr.write(`${question}\n`);
  const answer = await prompt(`${question} [y/N] `, '--yes');
  if (!/^y(es)?$/i.test(answer.trim())) throw cliError('stack-change-declined');
}

async function confirmRemovals({ Changes }: SubmissionResult): Promise<void> {
  const removed = Changes.filter(({ Action }) => Action === 'remove').map(({ Name }) => Name);
  if (removed.length > 0) await confirm(`This removes ${formatList(removed)}. Continue?`);
}

function describeSubmission(name: string, { Revision, CopyOf, Unchanged, Changes }: SubmissionResult): string[] {
  if (Unchanged) return [`The stack ${name} is unchanged. Revision ${Revision} is running.`];
  const rows = Changes.filter(({ Action }) => Action !== 'none').map(({ Name, Action, Reason }) => [
    `  ${Action}`,
    Name,
    Reason === undefined ? '' : `(${Reason})`,
  ]);
  const copy = CopyOf === undefined ? '' : `, a copy of revision ${CopyOf}`;
  return [`Deploying revision ${Revision} of ${name}${copy}.`, ...alignColumns(rows)];
}
