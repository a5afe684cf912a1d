// The bundle runs this program, which has none of the daemon's code, unless tools/bundle.ts lists the command.

import { createClientProgram } from './program.ts';
import { runProgram } from './root.ts';
import { handleOutputErrors } from './shared/output.ts';

handleOutputErrors();
runProgram(createClientProgram());
