import { mkdir, open, readdir, readFile, rename, rm, rmdir, stat } from 'node:fs/promises';
import { join } from 'node:path';
import { setTimeout as delay } from 'node:timers/promises';
import { errorCode, removeTree, replaceFile } from '../os/index.ts';
import { runCommand } from './command.ts';
import { LABS_DIRECTORY } from './directory.ts';
import { labError } from './errors.ts';
import { decodeLab, encodeLab, type Host, type Lab, type LabSpec, MAX_LABS } from './plan/lab.ts';
import { labDirectory, labRecordFile } from './plan/names.ts';

/** Lists all labs on this machine, including partially built labs and labs whose daemons are not running. */
export async function listLabs(): Promise<Lab[]> {
  const names = await readdir(LABS_DIRECTORY).catch(emptyIfMissing);
  const numbers = names.filter((name) => /^[0-9]+$/.test(name)).map(Number);
  const labs = await Promise.all(numbers.sort((a, b) => a - b).map(readLab));
  return labs.filter((lab) => lab !== undefined);
}

async function readLab(number: number): Promise<Lab | undefined> {
  const file = labRecordFile({ number });
  try {
    return decodeLab(await readFile(file, 'utf8'));
  } catch (error) {
    // The lab was removed concurrently.
    if (errorCode(error) === 'ENOENT') return undefined;
    if (errorCode(error) !== undefined) throw error;
    return reconstructDamagedLab(number);
  }
}

/** Reconstructs enough of a lab with a corrupt record to allow removing it. */
async function reconstructDamagedLab(number: number): Promise<Lab> {
  const entries = await readdir(labDirectory({ number }), { withFileTypes: true });
  const names = entries.filter((entry) => entry.isDirectory() && !entry.name.startsWith('_')).map(({ name }) => name);
  const hosts = names.map((name): Host => ({ name, role: 'worker' }));
  return { name: `damaged${number}`, number, hosts, cpus: 0, memoryBytes: 0, isSwarm: false, builder: 0 };
}

/** Returns the lab with this name. If no name is given, exactly one lab must exist. */
export async function findLab(name: string | undefined): Promise<Lab> {
  const labs = await listLabs();
  const names = labs.map((lab) => lab.name).join(', ');
  const [first, ...others] = name === undefined ? labs : labs.filter((lab) => lab.name === name);
  if (first === undefined)
    throw name === undefined ? labError('lab-none') : labError('lab-unknown', { name, labs: names });
  if (others.length > 0) throw labError('lab-ambiguous', { labs: names });
  return first;
}

/**
 * Allocates a number for a new lab and writes its record before any resources are created. A concurrent caller gets a
 * different number, or a `lab-exists` error if it uses the same name.
 */
export async function claimLab(spec: LabSpec): Promise<Lab> {
  const before = await listLabs();
  if (before.some(({ name }) => name === spec.name)) throw labError('lab-exists', { name: spec.name });
  const draft = join(LABS_DIRECTORY, `.new-${process.pid}`);
  await mkdir(draft, { recursive: true, mode: 0o755 });
  try {
    for (let number = 1; number <= MAX_LABS; number++) {
      if (before.some((lab) => lab.number === number)) continue;
      const lab: Lab = { ...spec, number, builder: process.pid };
      await replaceFile(join(draft, 'lab.json'), encodeLab(lab));
      if (!(await tryRename(draft, labDirectory(lab)))) continue;
      const duplicate = (await listLabs()).find((other) => other.name === lab.name && other.number < number);
      if (duplicate === undefined) return lab;
      await removeLabFiles(lab);
      throw labError('lab-exists', { name: spec.name });
    }
    throw labError('lab-too-many', { max: MAX_LABS });
  } finally {
    await rm(draft, { recursive: true, force: true });
  }
}

/** Atomically renames the draft to `directory` if that is missing or empty. Only one concurrent caller succeeds. */
async function tryRename(draft: string, directory: string): Promise<boolean> {
  try {
    await rename(draft, directory);
    return true;
  } catch (error) {
    if (errorCode(error) === 'ENOTEMPTY' || errorCode(error) === 'EEXIST') return false;
    throw error;
  }
}

/** The interval for checking whether a lab still exists. */
const POLL_INTERVAL_MS = 250;

/**
 * Returns a function that waits until this lab is removed or the signal is aborted, and then reports whether the lab
 * still exists. A newer lab that reuses the number does not count.
 */
export async function watchLab(lab: Lab): Promise<(signal: AbortSignal) => Promise<boolean>> {
  // Keeping the directory open prevents a new directory from reusing its inode number.
  const handle = await open(labDirectory(lab));
  const { ino } = await handle.stat();
  const exists = async () => {
    const found = await stat(labDirectory(lab)).catch((error: unknown) => {
      if (errorCode(error) === 'ENOENT') return undefined;
      throw error;
    });
    return found?.ino === ino;
  };
  return async (signal) => {
    try {
      while (!signal.aborted && (await exists())) await delay(POLL_INTERVAL_MS);
      return await exists();
    } finally {
      await handle.close();
    }
  };
}

export async function writeLab(lab: Lab): Promise<void> {
  await replaceFile(labRecordFile(lab), encodeLab(lab));
}

/** Removes all of a lab's files. The record is removed last, so that an interrupted removal can be retried. */
export async function removeLabFiles(lab: Lab): Promise<void> {
  const directory = labDirectory(lab);
  await unmountBelow(directory);
  const names = await readdir(directory).catch(emptyIfMissing);
  const others = names.filter((name) => join(directory, name) !== labRecordFile(lab));
  await Promise.all(others.map((name) => removeTree(join(directory, name))));
  await rm(directory, { recursive: true, force: true });
  // The directory may still contain other labs.
  await rmdir(LABS_DIRECTORY).catch((error: unknown) => {
    if (errorCode(error) !== 'ENOTEMPTY' && errorCode(error) !== 'ENOENT') throw error;
  });
}

/** Unmounts everything under a directory: the secrets, and any mounts that runc left behind at power-off. */
export async function unmountBelow(directory: string): Promise<void> {
  const mounts = (await readFile('/proc/self/mountinfo', 'utf8')).split('\n').map((line) => line.split(' ')[4] ?? '');
  const remaining = mounts.filter((path) => path.startsWith(`${directory}/`));
  if (remaining.length > 0) await runCommand(['umount', '-l', '--', ...remaining.reverse()]);
}

export function emptyIfMissing(error: unknown): string[] {
  if (errorCode(error) === 'ENOENT') return [];
  throw error;
}
