import { createProgram } from './program.ts';
import { runProgram } from './root.ts';

runProgram(createProgram());
