import { messageOf } from '../base/index.ts';
import { createProgram } from './program.ts';

createProgram()
  .parseAsync()
  .catch((error: unknown) => {
    process.exitCode = 1;
    // Exit explicitly, because handles left open by a failed start would keep the process alive.
    process.stderr.write(`ruche: ${messageOf(error)}\n`, () => process.exit());
  });
