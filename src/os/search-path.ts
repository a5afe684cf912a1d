import { existsSync, statSync } from 'node:fs';
import { delimiter, join } from 'node:path';

/** Returns the first of the paths that is an executable file. As in a shell, a file that was downloaded without `chmod` hides no program. */
export function findExecutable(paths: readonly string[]): string | undefined {
  return paths.find((path) => {
    if (!existsSync(path)) return false;
    const stats = statSync(path);
    return stats.isFile() && (stats.mode & 0o111) !== 0;
  });
}

/** Returns the path of a program in a list of directories with the format of `PATH`. Empty entries are skipped. */
export function findOnPath(program: string, searchPath: string | undefined): string | undefined {
  const directories = (searchPath ?? '').split(delimiter).filter((directory) => directory !== '');
  return findExecutable(directories.map((directory) => join(directory, program)));
}
