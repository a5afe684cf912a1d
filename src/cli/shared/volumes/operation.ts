/** The progress, the cancellation and the history of moves, restores and imports. */
import { setTimeout as sleep } from 'node:timers/promises';
import { type DaemonAddress, fetchApi } from '../../../client/index.ts';
import { describeOperationStep, type VolumeOperationInfo, v1 } from '../../../contract/index.ts';
import { COMMAND, OPERATION_NOUNS, removalsOf } from '../../../model/index.ts';
import { type ConnectionOptions, resolveDaemon } from '../connection.ts';
import { cancelOnInterrupt } from '../interrupt.ts';
import type { ListFlags } from '../options.ts';
import { formatUtcTime, printable, printJson, printNote, printPlain, printTable } from '../output.ts';
import { POLL_MS, retryDuringOutage } from '../polling.ts';
import { volumeCliError } from './errors.ts';
import { progressPrinter } from './output.ts';

/** The options of a request that plans or starts an operation. It waits for nodes and for the repository. */
export const START_OPTIONS = { timeoutMs: 0 };

type Noun = (typeof OPERATION_NOUNS)[VolumeOperationInfo['Kind']];

/**
 * Follows an operation until its tasks are stable. Ctrl-C cancels it.
 *
 * @param onSuccess Prints the result. The old copies of the data are listed after it. Without it, nothing goes to the standard output.
 * @throws {RucheError} `volume-operation-unsuccessful`
 */
export async function awaitOperation(
  daemon: DaemonAddress,
  noun: Noun,
  id: string,
  onSuccess: ((result: VolumeOperationInfo) => void) | undefined,
  print: (line: string) => void = printPlain,
): Promise<void> {
  printNote(`Started ${noun} ${id}`);
  const result = await cancelOnInterrupt(
    () => cancelOperation(daemon, id),
    () => follow(daemon, noun, id),
  );
  const { Phase, Error: reason = '' } = result;
  if (Phase === 'failed') throw volumeCliError('volume-operation-unsuccessful', { noun, reason: printable(reason) });
  if (onSuccess === undefined) return;
  onSuccess(result);
  for (const line of describeOldCopies(result)) print(line);
}

/**
 * Says where the data is that an operation has replaced, and how to free its space.
 *
 * Only the target has reported what its trash has. Any other node retires its copy later, when the new data is safe and
 * no task reads the old copy. It then deletes an empty volume instead of keeping it.
 */
function describeOldCopies({ OldCopies, Target }: Pick<VolumeOperationInfo, 'OldCopies' | 'Target'>): string[] {
  return removalsOf(OldCopies).map(({ hostname, isTrashed, command }) => {
    if (!isTrashed) return `${hostname} keeps the old copy. To remove it, run: ${command}`;
    if (hostname === Target)
      return `${hostname} keeps the old copy in its trash for seven days. To free the space now, run: ${command}`;
    return `${hostname} will keep the old copy in its trash for seven days, unless it is empty. To free the space once "${COMMAND.volumeLs} --trash" lists it, run: ${command}`;
  });
}

async function follow(daemon: DaemonAddress, noun: Noun, id: string): Promise<VolumeOperationInfo> {
  const report = progressPrinter();
  for (;;) {
    const status = await retryDuringOutage(noun, () => fetchApi(daemon, v1('GET /volume-operations/{id}', { id })));
    const step = describeOperationStep(status);
    if (step === undefined) return status;
    report(step);
    await sleep(POLL_MS);
  }
}

/** Returns the sentence that tells the user the result. */
export async function cancelOperation(daemon: DaemonAddress, id: string, force = false): Promise<string> {
  const request = v1('POST /volume-operations/{id}/cancel', { id, query: { force } });
  const { Kind, Phase, Error: reason } = await fetchApi(daemon, request);
  const name = `The ${OPERATION_NOUNS[Kind]} ${id}`;
  if (Phase === 'reverting') return `${name} is canceled. The tasks start once the previous data is back.`;
  return `${name} has ended: ${reason}.`;
}

export async function listOperations(flags: ConnectionOptions & ListFlags): Promise<void> {
  const operations = await fetchApi(await resolveDaemon(flags), v1('GET /volume-operations'));
  if (flags.json) return printJson(operations);
  if (flags.quiet) return printPlain(...operations.map(({ ID }) => ID));
  printTable(
    ['ID', 'STARTED', 'OPERATION', 'SUBJECT', 'FROM', 'TO', 'PHASE', 'ERROR'],
    operations.map((one) => [
      one.ID,
      formatUtcTime(one.CreatedAt),
      OPERATION_NOUNS[one.Kind],
      one.Replica ?? one.Volumes.join(', '),
      one.Source,
      one.Target,
      one.Phase,
      one.Error ??
        (one.WritesMissingSince && `the writes after ${formatUtcTime(one.WritesMissingSince)} are missing`) ??
        '',
    ]),
  );
}
