import { ExecError, execOutput } from '../os/index.ts';
import { labError } from './errors.ts';
import type { Batch } from './plan/batch.ts';

/** The limit is high because a host's firewall listing can be large. */
const MAX_OUTPUT_BYTES = 64 * 1024 * 1024;

/** Runs a batch. Rejects with the program's error output if it fails. */
export async function runBatch({ program, namespace, text }: Batch): Promise<void> {
  await runCommand(batchCommand(program, namespace), text);
}

function batchCommand(program: Batch['program'], namespace: string | undefined): readonly string[] {
  const nsenter = namespace === undefined ? [] : ['nsenter', `--net=/run/netns/${namespace}`];
  switch (program) {
    case 'ip':
      return ['ip', ...(namespace === undefined ? [] : ['-n', namespace]), '-batch', '-'];
    case 'nft':
      return [...nsenter, 'nft', '-f', '-'];
    case 'sh':
      return [...nsenter, 'sh', '-s'];
  }
}

/** Runs a short-lived command to completion and returns its stdout. */
export async function runCommand([program = '', ...args]: readonly string[], input = ''): Promise<string> {
  try {
    return await execOutput(program, args, { input, maxOutputBytes: MAX_OUTPUT_BYTES });
  } catch (cause) {
    if (!(cause instanceof ExecError)) throw cause;
    throw labError('lab-command-failed', { command: cause.command, reason: cause.reason, cause });
  }
}
