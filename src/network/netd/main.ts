import { runKeeper } from './run.ts';

// The keeper's first file where Ruche runs from its sources. See `KEEPER_PROGRAM` for where it does not.
await runKeeper();
