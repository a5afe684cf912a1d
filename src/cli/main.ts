import { createProgram } from './program.ts';
import { runProgram } from './root.ts';
import { handleOutputErrors } from './shared/output.ts';

handleOutputErrors();
runProgram(createProgram());
