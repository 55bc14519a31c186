const brood = require('brood');

brood.run({ state: 0, onCall: (worker, amount) => (worker.state += amount) });
