// Entry module of the archive helper, which copies files in a jail. See docs/decisions/54-confined-file-access.md.
import { serveTask } from '../../../../os/index.ts';
import { perform } from './operations.ts';

serveTask(perform);
