// The entry point of the npm package `ruche-client`, which has no daemon. See docs/decisions/47-packages.md.

import { loginAsDefault } from './connection.ts';
import { handleOutputErrors } from './output.ts';
import { createClientProgram } from './program.ts';
import { runProgram } from './root.ts';

loginAsDefault();
handleOutputErrors();
runProgram(createClientProgram());
