import type { Command } from 'commander';
import { printableLines, writeError } from './output.ts';
import { hintForClone } from './project/name-hint.ts';
import { messageWithSuggestion, serviceArguments } from './project/service-names.ts';

/** Prints the error of a command, and ends this process with `status`. */
export async function exitWithError(error: unknown, command: Command, status: number): Promise<void> {
  process.exitCode = status;
  const message = await messageWithSuggestion(error, serviceArguments(command), command.opts());
  // The original error matters more than a failure of this lookup.
  const hint = await hintForClone(command).catch(() => undefined);
  const text = hint === undefined ? message : `${message}\n${hint}`;
  // Exit explicitly, because handles left open by a failed start would keep the process alive.
  writeError(`ruche: ${printableLines(text)}\n`, () => process.exit());
}
