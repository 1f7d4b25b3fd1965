"""An experiment: a cell with a real command, and what halab does around it (`--watch LABEL`).

    run_experiment  prepare, run, observe, undo: begin to read here
    experiment      what a chapter says about one cell
    watch           what is known about the running cell, and the conditions that end its wait
    comparison      a prediction beside the measurement
    notes           what halab writes down for the undo
    undo            how it repairs the nodes, and takes the configuration back

`halab.desk._watch` shows the result in the notebook.
"""
