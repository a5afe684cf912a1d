import { once } from 'node:events';
import { join } from 'node:path';
import { launchManagers } from '../managers/launch.ts';
import type { Launched } from './members.ts';

/** Launches three Ruche managers. */
export async function launchRuche(directory: string): Promise<Launched> {
  const { processes } = await launchManagers(directory, join(import.meta.dirname, 'member.ts'));
  const [bootstrapManager] = processes;
  const leader = async (signal: AbortSignal): Promise<number> => {
    const [port] = bootstrapManager === undefined ? [] : await once(bootstrapManager, 'message', { signal });
    return port;
  };
  return { processes, leader };
}
