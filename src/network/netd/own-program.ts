import { fileURLToPath } from 'node:url';
import type { Program } from './protocol.ts';

/** Put in where Ruche is bundled, with a name for it; absent where the sources run. */
declare const KEEPER_PROGRAM: { readonly text: string; readonly id: string } | undefined;

/** The keeper that belongs to this daemon. */
export function ownProgram(): Program {
  const node = process.execPath;
  if (typeof KEEPER_PROGRAM === 'undefined')
    return { node, file: fileURLToPath(new URL('./main.ts', import.meta.url)), text: '', id: 'sources' };
  const { text, id } = KEEPER_PROGRAM;
  // Also another Node.js makes it another program: the old one may have been replaced for good reasons.
  return { node, file: '-', text, id: `${id} ${process.version}` };
}
