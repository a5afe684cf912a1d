import { handleOutputErrors } from './output.ts';
import { createProgram } from './program.ts';
import { runProgram } from './root.ts';

handleOutputErrors();
runProgram(createProgram());
