import { type FileHandle, open, readFile } from 'node:fs/promises';
import { replaceFile } from '../../os/index.ts';
import type { AgentStateStorage } from '../dependencies.ts';

/** The agent's state in one file of the node's disk, readable for its owner only. Its directory must exist. */
export function fileStateStorage(path: string): AgentStateStorage {
  let appending: FileHandle | undefined;
  const close = async () => {
    const file = appending;
    appending = undefined;
    await file?.close();
  };
  return {
    read: async () => {
      try {
        return await readFile(path);
      } catch (error) {
        if (error instanceof Error && 'code' in error && error.code === 'ENOENT') return undefined;
        throw error;
      }
    },
    replace: async (parts) => {
      // The name will mean another file.
      await close();
      await replaceFile(path, parts);
    },
    append: async (parts) => {
      appending ??= await open(path, 'a');
      for (const part of parts) await appending.appendFile(part);
      await appending.datasync();
    },
    close,
  };
}

/** A storage that forgets with the process, for tests and the simulator. */
export function memoryStateStorage(): AgentStateStorage {
  let content: Uint8Array | undefined;
  return {
    read: async () => content,
    replace: async (parts) => {
      content = Buffer.concat([...parts]);
    },
    append: async (parts) => {
      content = Buffer.concat([content ?? new Uint8Array(), ...parts]);
    },
    close: async () => undefined,
  };
}
