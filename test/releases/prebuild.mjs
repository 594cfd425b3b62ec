// Builds the supported releases ahead of their tests, so that no test spends its time limit on that.
import { buildRelease, hasHistory, NO_HISTORY, SUPPORTED_RELEASES } from './builds.mjs';

if (hasHistory()) for (const { commit } of SUPPORTED_RELEASES) buildRelease(commit);
else console.log(`# skipped: ${NO_HISTORY}`);
