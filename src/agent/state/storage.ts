import { type FileHandle, open, readFile } from 'node:fs/promises';
import { replaceFile } from '../../os/index.ts';
import type { AgentStateStorage } from '../dependencies.ts';

/** Stores the agent's state in one file that only its owner can read. The directory must exist. */
export function fileStateStorage(path: string): AgentStateStorage {
  let appendHandle: FileHandle | undefined;
  const close = async () => {
    const file = appendHandle;
    appendHandle = undefined;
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
    replace: async (chunks) => {
      // After the replace, the open handle would refer to the old file.
      await close();
      await replaceFile(path, chunks);
    },
    append: async (chunks) => {
      appendHandle ??= await open(path, 'a');
      for (const chunk of chunks) await appendHandle.appendFile(chunk);
      await appendHandle.datasync();
    },
    close,
  };
}
