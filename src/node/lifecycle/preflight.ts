import { Refusal } from '../../base/index.ts';
import type { Configuration } from '../../daemon/configuration.ts';
import { readMember } from './member-file.ts';
import { SwarmDirectory } from './swarm-directory.ts';

/**
 * Refuses with `engine-changed` to take up a swarm, or to go on with leaving one, whose containers run on another engine: neither
 * sees what the other runs, so that every task would start a second time. Changes nothing. A member file that can't be read says
 * nothing of the engine; whoever takes up the swarm tells what is wrong with it.
 */
export async function requireSameEngine(
  configuration: Pick<Configuration, 'stateDirectory' | 'engine'>,
): Promise<void> {
  const { memberFile, leavingFile } = new SwarmDirectory(configuration.stateDirectory);
  for (const file of [memberFile, leavingFile]) {
    const before = await engineOf(file);
    if (before === undefined || before === configuration.engine) continue;
    throw new Refusal('engine-changed', { before, engine: configuration.engine });
  }
}

async function engineOf(file: string): Promise<Configuration['engine'] | undefined> {
  try {
    return (await readMember(file))?.engine;
  } catch (error) {
    if (error instanceof Refusal && error.code === 'state-unreadable') return undefined;
    throw error;
  }
}
