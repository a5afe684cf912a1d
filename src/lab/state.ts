import { mkdir, open, readdir, readFile, rename, rm, rmdir, stat } from 'node:fs/promises';
import { join } from 'node:path';
import { setTimeout as delay } from 'node:timers/promises';
import { replaceFile } from '../os/index.ts';
import { runCommand } from './command.ts';
import { labError } from './errors.ts';
import { decodeLab, encodeLab, type Host, type Lab, type LabWish, MOST_LABS } from './plan/lab.ts';
import { directoryOf, fileOf, LABS_DIRECTORY } from './plan/names.ts';

/** All labs of this machine, also those that were begun only, or whose daemons are gone. */
export async function listLabs(): Promise<Lab[]> {
  const names = await readdir(LABS_DIRECTORY).catch(noneIfAbsent);
  const numbers = names.filter((name) => /^[0-9]+$/.test(name)).map(Number);
  const labs = await Promise.all(numbers.sort((a, b) => a - b).map(readLab));
  return labs.filter((lab) => lab !== undefined);
}

async function readLab(number: number): Promise<Lab | undefined> {
  const file = fileOf({ number });
  try {
    return decodeLab(await readFile(file, 'utf8'));
  } catch (error) {
    // Removed in this moment.
    if (codeOf(error) === 'ENOENT') return undefined;
    if (codeOf(error) !== undefined) throw error;
    return remainsOf(number);
  }
}

/** What can be said of a lab without a record that can be read: enough to remove it. */
async function remainsOf(number: number): Promise<Lab> {
  const entries = await readdir(directoryOf({ number }), { withFileTypes: true });
  const names = entries.filter((entry) => entry.isDirectory() && !entry.name.startsWith('_')).map(({ name }) => name);
  const hosts = names.map((name): Host => ({ name, role: 'worker' }));
  return { name: `damaged${number}`, number, hosts, cpus: 0, memoryBytes: 0, isSwarm: false, builder: 0 };
}

/** The lab of this name; without a name the only one there is. */
export async function findLab(name: string | undefined): Promise<Lab> {
  const labs = await listLabs();
  const names = labs.map((lab) => lab.name).join(', ');
  const [first, ...others] = name === undefined ? labs : labs.filter((lab) => lab.name === name);
  if (first === undefined)
    throw name === undefined ? labError('lab-none') : labError('lab-unknown', { name, labs: names });
  if (others.length > 0) throw labError('lab-which', { labs: names });
  return first;
}

/**
 * Gives a new lab its number, and writes it down before anything of it is made. Who comes at the same time gets another number, or is
 * refused with the name.
 */
export async function claimLab(wish: LabWish): Promise<Lab> {
  const before = await listLabs();
  if (before.some(({ name }) => name === wish.name)) throw labError('lab-exists', { name: wish.name });
  const draft = join(LABS_DIRECTORY, `.new-${process.pid}`);
  await mkdir(draft, { recursive: true, mode: 0o755 });
  try {
    for (let number = 1; number <= MOST_LABS; number++) {
      if (before.some((lab) => lab.number === number)) continue;
      const lab: Lab = { ...wish, number, builder: process.pid };
      await replaceFile(join(draft, 'lab.json'), encodeLab(lab));
      if (!(await takesPlace(draft, directoryOf(lab)))) continue;
      const rival = (await listLabs()).find((other) => other.name === lab.name && other.number < number);
      if (rival === undefined) return lab;
      await forgetLab(lab);
      throw labError('lab-exists', { name: wish.name });
    }
    throw labError('lab-too-many', { most: MOST_LABS });
  } finally {
    await rm(draft, { recursive: true, force: true });
  }
}

/** A directory takes the place of an empty one or of none: of two that come at once one does. */
async function takesPlace(draft: string, directory: string): Promise<boolean> {
  try {
    await rename(draft, directory);
    return true;
  } catch (error) {
    if (codeOf(error) === 'ENOTEMPTY' || codeOf(error) === 'EEXIST') return false;
    throw error;
  }
}

/** Between two looks whether a lab is there still, ms. */
const LOOK_MS = 250;

/**
 * Returns what waits until this lab is gone or the signal aborts, and tells whether it is there then, and not another one that has its number
 * by that time.
 */
export async function followLab(lab: Lab): Promise<(signal: AbortSignal) => Promise<boolean>> {
  // As long as it is open, no later directory can have its inode.
  const held = await open(directoryOf(lab));
  const { ino } = await held.stat();
  const isThere = async () => {
    const found = await stat(directoryOf(lab)).catch((error: unknown) => {
      if (codeOf(error) === 'ENOENT') return undefined;
      throw error;
    });
    return found?.ino === ino;
  };
  return async (signal) => {
    try {
      while (!signal.aborted && (await isThere())) await delay(LOOK_MS);
      return await isThere();
    } finally {
      await held.close();
    }
  };
}

export async function writeLab(lab: Lab): Promise<void> {
  await replaceFile(fileOf(lab), encodeLab(lab));
}

/** Removes all that a lab has on the disk; its file goes last, so that a removal that was cut short can be taken up again. */
export async function forgetLab(lab: Lab): Promise<void> {
  const directory = directoryOf(lab);
  await unmountBelow(directory);
  const names = await readdir(directory).catch(noneIfAbsent);
  const others = names.filter((name) => join(directory, name) !== fileOf(lab));
  await Promise.all(others.map((name) => rm(join(directory, name), { recursive: true, force: true })));
  await rm(directory, { recursive: true, force: true });
  // Others may have labs there.
  await rmdir(LABS_DIRECTORY).catch((error: unknown) => {
    if (codeOf(error) !== 'ENOTEMPTY' && codeOf(error) !== 'ENOENT') throw error;
  });
}

/** Secrets have a mount of their own, and what runc was doing when its host's power was cut has left others. */
export async function unmountBelow(directory: string): Promise<void> {
  const mounts = (await readFile('/proc/self/mountinfo', 'utf8')).split('\n').map((line) => line.split(' ')[4] ?? '');
  const left = mounts.filter((path) => path.startsWith(`${directory}/`));
  if (left.length > 0) await runCommand(['umount', '-l', '--', ...left.reverse()]);
}

export function noneIfAbsent(error: unknown): string[] {
  if (codeOf(error) === 'ENOENT') return [];
  throw error;
}

export function codeOf(error: unknown): unknown {
  return error instanceof Error && 'code' in error ? error.code : undefined;
}
