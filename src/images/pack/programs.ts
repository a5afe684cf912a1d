import { open, realpath } from 'node:fs/promises';
import { basename, dirname } from 'node:path';
import { findExecutable, findOnPath, runCommand } from '../../os/index.ts';
import { imageError } from '../errors.ts';
import { regularFile } from './folder.ts';
import { type LayerFile, toTarName } from './layer.ts';

const ELF = '\x7fELF';
const PT_INTERP = 3;
const MAX_PATH_BYTES = 4096;

/** Returns the layer files for a host executable, placed at `/bin/NAME`, and for its shared libraries. */
export async function programFiles(program: string, searchPath: string): Promise<LayerFile[]> {
  const path = await findProgram(program, searchPath);
  const { stdout } = await runCommand('ldd', [path]);
  const { libraries, missing } = parseLibraries(stdout);
  if (missing.length > 0) throw imageError('pack-library-missing', { program, libraries: missing.join(', ') });
  const files = [{ path, destination: `/bin/${basename(program)}` }, ...libraries];
  // ldd lists nothing for a position-independent Go program, which needs the loader but no library.
  const loader = libraries.length === 0 ? await readInterpreter(path) : undefined;
  if (loader !== undefined) files.push({ path: loader, destination: loader });
  return Promise.all(files.map((each) => regularFile(toTarName(each.path), toTarName(each.destination.slice(1)))));
}

async function findProgram(program: string, searchPath: string): Promise<string> {
  const found = program.includes('/') ? findExecutable([program]) : findOnPath(program, searchPath);
  if (found === undefined) throw imageError('pack-program-unknown', { program });
  const path = await realpath(found);
  if ((await readMagic(path)) !== ELF) throw imageError('pack-program-script', { program, path });
  return path;
}

async function readMagic(path: string): Promise<string> {
  await using file = await open(path);
  const { buffer, bytesRead } = await file.read(Buffer.alloc(ELF.length), 0, ELF.length, 0);
  return buffer.toString('latin1', 0, bytesRead);
}

/** Returns the loader that a 64-bit little-endian executable names in its program headers. See elf(5). */
async function readInterpreter(path: string): Promise<string | undefined> {
  await using file = await open(path);
  const read = async (offset: number, length: number) =>
    (await file.read(Buffer.alloc(length), 0, length, offset)).buffer;
  const header = await read(0, 64);
  if (header[4] !== 2 || header[5] !== 1) return undefined;
  const [tableOffset, entryBytes, count] = [header.readUIntLE(32, 6), header.readUInt16LE(54), header.readUInt16LE(56)];
  for (let index = 0; index < count; index++) {
    const entry = await read(tableOffset + index * entryBytes, 16);
    if (entry.readUInt32LE(0) === PT_INTERP)
      return (await read(entry.readUIntLE(8, 6), MAX_PATH_BYTES)).toString().split('\0')[0];
  }
  return undefined;
}

/** A shared library that an executable needs, with its path on the host and its destination in the image. */
export interface Library {
  readonly path: string;
  readonly destination: string;
}

/**
 * Parses the output of `ldd`. Libraries are placed in libc's directory under their sonames, because the image has no
 * ld.so configuration and the loader searches that directory by default.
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
    destination: libc === undefined || name.includes('/') ? path : `${dirname(libc.path)}/${name}`,
  }));
  // The dynamic loader keeps its path, because executables refer to it by absolute path.
  const loaders = lines.flatMap((line) => /^(\/\S+) \(0x[0-9a-f]+\)$/.exec(line)?.[1] ?? []);
  return {
    libraries: [...placed, ...loaders.map((path) => ({ path, destination: path }))],
    missing: lines.flatMap((line) => /^(\S+) => not found$/.exec(line)?.[1] ?? []),
  };
}
