import { createInterface } from 'node:readline/promises';
import { Writable } from 'node:stream';
import { cliError } from './errors.ts';
import { INTERRUPTED_STATUS } from './exit-status.ts';
import { readTextOrStdin } from './input-files.ts';
import { writeError } from './output.ts';

let promptedMs = 0;

/** Returns for how long this command has run, in milliseconds, without the time in which it has waited for answers. */
export function commandDurationMs(): number {
  return performance.now() - promptedMs;
}

/** Prompts for a line on the terminal. Without a terminal, it throws an error that recommends `option`. */
export async function prompt(question: string, option: string, { isHidden = false } = {}): Promise<string> {
  if (!process.stdin.isTTY) throw cliError('prompt-needs-terminal', { option });
  const output = isHidden ? new Writable({ write: (_chunk, _encoding, done) => done() }) : process.stderr;
  const terminal = createInterface({ input: process.stdin, output, terminal: true });
  if (isHidden) writeError(question);
  const askedAt = performance.now();
  try {
    return await terminal.question(question);
  } finally {
    promptedMs += performance.now() - askedAt;
    terminal.close();
    if (isHidden) writeError('\n');
  }
}

/** Reads a secret from a file, or from the standard input for `-`, without its final newline. */
export async function readSecret(file: string): Promise<string> {
  return (await readTextOrStdin(file)).replace(/\r?\n$/, '');
}

/** Reads a new password from a file, or prompts for it twice. */
export async function readNewPassword(file: string | undefined): Promise<string> {
  if (file !== undefined) return readSecret(file);
  const password = await prompt('New password: ', '--password-file', { isHidden: true });
  if (password === (await prompt('Repeat it: ', '--password-file', { isHidden: true }))) return password;
  throw cliError('passwords-differ');
}

/** Asks a yes-or-no question on the terminal, and throws `change-declined` unless the answer is yes. */
export async function confirm(question: string): Promise<void> {
  if (!process.stdin.isTTY) writeError(`${question}\n`);
  const answer = await prompt(`${question} [y/N] `, '--yes').catch(exitIfInterrupted);
  if (!/^y(es)?$/i.test(answer.trim())) throw cliError('change-declined');
}

/** Asks on the terminal until the answer is one of the choices. There is no default. */
export async function choose(question: string, choices: readonly string[]): Promise<string> {
  for (;;) {
    const answer = await prompt(`${question} [${choices.join('/')}] `, 'an option').catch(exitIfInterrupted);
    if (choices.includes(answer.trim())) return answer.trim();
  }
}

/** At a prompt, Ctrl-C and Ctrl-D reject the question instead of sending a signal. */
function exitIfInterrupted(error: unknown): never {
  if (!(error instanceof Error) || error.name !== 'AbortError') throw error;
  writeError('\nNothing was changed.\n');
  process.exit(INTERRUPTED_STATUS);
}
