import { readFileSync } from 'node:fs';

/**
 * Returns a command that runs without this process's protection from the OOM killer, which children otherwise inherit. Use it for
 * programs whose memory use depends on untrusted input. The program keeps its PID, because `choom` executes it.
 *
 * @param ownScore The `oom_score_adj` of this process.
 */
export function withoutOomProtection(
  file: string,
  args: readonly string[],
  ownScore = Number(readFileSync('/proc/self/oom_score_adj', 'utf8')),
): [file: string, args: string[]] {
  return ownScore < 0 ? ['choom', ['-n', '0', '--', file, ...args]] : [file, [...args]];
}
