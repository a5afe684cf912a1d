// The entry point of the npm package `ruche-client`, which has no daemon. See docs/design/packaging.md#packages.

import { loginAsDefault } from './connection.ts';
import { handleOutputErrors } from './output.ts';
import { createClientProgram } from './program.ts';
import { runProgram } from './root.ts';

loginAsDefault();
handleOutputErrors();
runProgram(createClientProgram());
