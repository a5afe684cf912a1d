import { existsSync, statSync } from 'node:fs';

/** Returns the first of the paths that is an executable file. As in a shell, a file that was downloaded without `chmod` hides no program. */
export function findExecutable(paths: readonly string[]): string | undefined {
  return paths.find((path) => {
    if (!existsSync(path)) return false;
    const stats = statSync(path);
    return stats.isFile() && (stats.mode & 0o111) !== 0;
  });
}
