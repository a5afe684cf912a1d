import { Command } from 'commander';
import { vi } from 'vitest';
import { registerEnv } from '../../src/cli/applications/env/command.ts';
import { registerDeploy } from '../../src/cli/everyday/deploy/command.ts';

/** Runs `ruche deploy` or `ruche env` in this process, and returns what it has printed. */
export async function runCommand(...words: string[]) {
  const program = new Command();
  registerDeploy(program);
  registerEnv(program);
  const stdout = vi.spyOn(process.stdout, 'write').mockReturnValue(true);
  const stderr = vi.spyOn(process.stderr, 'write').mockReturnValue(true);
  try {
    await program.parseAsync(words, { from: 'user' });
    return { stdout: stdout.mock.calls.join(''), stderr: stderr.mock.calls.join('') };
  } finally {
    stdout.mockRestore();
    stderr.mockRestore();
  }
}
