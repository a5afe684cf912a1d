// The bundle runs this program for the commands that `DAEMON_COMMANDS` in tools/bundle.ts lists.
import { registerDaemon } from './daemon.ts';
import { addExamples } from './help/examples.ts';
import { createRoot, runProgram } from './root.ts';

const program = createRoot();
registerDaemon(program);
addExamples(program);
runProgram(program);
