import { messageOf } from '../../base/index.ts';
import { INTERRUPTED_STATUS } from './exit-status.ts';
import { printable, writeError } from './output.ts';

/** Makes Ctrl-C print a message and end this process. Returns the function that undoes this. */
export function detachOnInterrupt(finish: () => string): () => void {
  const detach = () => {
    const message = finish();
    writeError(`\n${message}\n`);
    process.exit(INTERRUPTED_STATUS);
  };
  process.once('SIGINT', detach);
  return () => void process.off('SIGINT', detach);
}

/** Runs `follow`. On Ctrl-C, it calls `cancel`, prints the outcome and ends this process. */
export async function cancelOnInterrupt<T>(cancel: () => Promise<string>, follow: () => Promise<T>): Promise<T> {
  let exiting: Promise<never> | undefined;
  const interrupt = () => {
    exiting = cancel()
      .catch(messageOf)
      .then((message) => {
        writeError(`\n${printable(message)}\n`);
        process.exit(INTERRUPTED_STATUS);
      });
  };
  process.once('SIGINT', interrupt);
  try {
    return await follow();
  } finally {
    process.off('SIGINT', interrupt);
    await exiting;
  }
}
