// The bundle runs this program, which has none of the daemon's code, unless tools/bundle.ts lists the command.
import { handleOutputErrors } from './output.ts';
import { createClientProgram } from './program.ts';
import { runProgram } from './root.ts';

handleOutputErrors();
runProgram(createClientProgram());
