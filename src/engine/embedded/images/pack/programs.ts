import { open, realpath, stat } from 'node:fs/promises';
import { basename, delimiter, join } from 'node:path';
import { runCommand } from '../../host/command.ts';
import { imageError } from '../errors.ts';
import { regularFile } from './folder.ts';
import { type LayerFile, nameOf } from './layer.ts';
import { parseLibraries } from './libraries.ts';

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
