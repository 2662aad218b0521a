"""Operations on frames that the losses share: input checks, masks, layouts, filters and the random shift."""
