import { open, realpath, stat } from 'node:fs/promises';
import { basename, delimiter, dirname, join } from 'node:path';
import { runCommand } from '../../host/command.ts';
import { imageError } from '../errors.ts';
import { regularFile } from './folder.ts';
import { type LayerFile, nameOf } from './layer.ts';

const ELF = '\x7fELF';

/** A program of this machine as `/bin/NAME` of an image, with the libraries that it needs. `searchPath`: as PATH has it. */
export async function programFiles(program: string, searchPath: string): Promise<LayerFile[]> {
  const path = await findProgram(program, searchPath);
  const { stdout } = await runCommand('ldd', [path]);
  const { libraries, missing } = parseLibraries(stdout);
  if (missing.length > 0) throw imageError('pack-library-missing', { program, libraries: missing.join(', ') });
  const places = [{ path, place: `/bin/${basename(program)}` }, ...libraries];
  return Promise.all(places.map((each) => regularFile(nameOf(each.path), nameOf(each.place.slice(1)))));
}

async function findProgram(program: string, searchPath: string): Promise<string> {
  const candidates = program.includes('/') ? [program] : searchPath.split(delimiter).map((each) => join(each, program));
  for (const candidate of candidates) {
    const isProgram = await stat(candidate).then(
      (found) => found.isFile() && (found.mode & 0o111) !== 0,
      () => false,
    );
    if (!isProgram) continue;
    const path = await realpath(candidate);
    if ((await startOf(path)) === ELF) return path;
    throw imageError('pack-program-script', { program, path });
  }
  throw imageError('pack-program-unknown', { program });
}

async function startOf(path: string): Promise<string> {
  await using file = await open(path);
  const { buffer, bytesRead } = await file.read(Buffer.alloc(ELF.length), 0, ELF.length, 0);
  return buffer.toString('latin1', 0, bytesRead);
}

/** A library that a program needs: where it is here, and where an image must have it. */
export interface Library {
  readonly path: string;
  readonly place: string;
}

/**
 * Reads what `ldd` says of a program. All libraries go where libc is, by the names that programs have for them: there the loader looks
 * without a list of other directories, which an image does not have.
 */
export function parseLibraries(output: string): {
  readonly libraries: readonly Library[];
  readonly missing: readonly string[];
} {
  const lines = output.split('\n').map((line) => line.trim());
  const named = lines.flatMap((line) => {
    const [, name = '', path = ''] = /^(\S+) => (\/.*?)(?: \(0x[0-9a-f]+\))?$/.exec(line) ?? [];
    return path === '' ? [] : [{ name, path }];
  });
  const libc = named.find(({ name }) => name.startsWith('libc.'));
  const placed = named.map(({ name, path }) => ({
    path,
    place: libc === undefined || name.includes('/') ? path : `${dirname(libc.path)}/${name}`,
  }));
  // The loader itself, which programs name by its path.
  const loaders = lines.flatMap((line) => /^(\/\S+) \(0x[0-9a-f]+\)$/.exec(line)?.[1] ?? []);
  return {
    libraries: [...placed, ...loaders.map((path) => ({ path, place: path }))],
    missing: lines.flatMap((line) => /^(\S+) => not found$/.exec(line)?.[1] ?? []),
  };
}
