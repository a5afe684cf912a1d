// The entry point of the npm package `ruche-client`, which has no daemon. See docs/design/packaging.md#packages.

import { createClientProgram } from './program.ts';
import { runProgram } from './root.ts';
import { loginAsDefault } from './shared/connection.ts';
import { handleOutputErrors } from './shared/output.ts';

loginAsDefault();
handleOutputErrors();
runProgram(createClientProgram());
