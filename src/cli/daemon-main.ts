// The bundle runs this program for the commands that `DAEMON_COMMANDS` in tools/bundle.ts lists.

import { addExamples } from './other/help/examples.ts';
import { createRoot, runProgram } from './root.ts';
import { registerDaemon } from './setup/daemon.ts';

const program = createRoot();
registerDaemon(program);
addExamples(program);
runProgram(program);
