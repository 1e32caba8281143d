package cut

const CutIdle = cutIdle
