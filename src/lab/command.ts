import { ExecError, execOutput } from '../os/index.ts';
import { labError } from './errors.ts';
import type { Batch } from './plan/network.ts';

/** Listings of a host's firewall can be large. */
const MAX_OUTPUT_BYTES = 64 * 1024 * 1024;

/** Runs one batch; rejects with what the program said when it fails. */
export async function runBatch({ program, namespace, text }: Batch): Promise<void> {
  await runCommand(commandOf(program, namespace), text);
}

function commandOf(program: Batch['program'], namespace: string | undefined): readonly string[] {
  const inside = namespace === undefined ? [] : ['nsenter', `--net=/run/netns/${namespace}`];
  switch (program) {
    case 'ip':
      return ['ip', ...(namespace === undefined ? [] : ['-n', namespace]), '-batch', '-'];
    case 'nft':
      return [...inside, 'nft', '-f', '-'];
    case 'sh':
      return [...inside, 'sh', '-s'];
  }
}

/** Runs a short program to its end; gives what it wrote. */
export async function runCommand([program = '', ...args]: readonly string[], input = ''): Promise<string> {
  try {
    return await execOutput(program, args, { input, maxOutputBytes: MAX_OUTPUT_BYTES });
  } catch (cause) {
    if (!(cause instanceof ExecError)) throw cause;
    throw labError('lab-command-failed', { command: cause.command, why: cause.reason, cause });
  }
}
