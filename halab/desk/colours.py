"""The colours of all pictures: the figures in cells, and JupyterLab's live picture of the cluster.

One colour means one thing throughout the course.
"""

INK = "#263238"
PALE = "#eceff1"
#: Healthy; failed, stopped or in conflict; powered off or unknown.
GOOD = "#2e7d32"
BAD = "#c62828"
OFF = "#546e7a"
SERIES = ("#1565c0", "#bf4d00", "#6a1b9a", "#00707a", "#4b7a25", "#ad1457")
#: The same six colours by what they stand for. An unpromoted resource has only an outline.
RESOURCE, ADDRESS, DC, COROSYNC, RECOVERY, FENCING = SERIES
#: The background of a figure.
SHEET = "#ffffff"
#: Text on a bar or a label in one of the strong colours above.
TEXT = "#fefefe"

#: Each colour of a figure -> the one that replaces it in a dark theme. Text has a contrast
#: of 4.5 or more in both themes (WCAG 2.2, 1.4.3).
DARK = {
    INK: "#eceff1",
    PALE: "#37474f",
    GOOD: "#81c784",
    BAD: "#ff8a80",
    OFF: "#a7bac3",
    SERIES[0]: "#64b5f6",
    SERIES[1]: "#ffab66",
    SERIES[2]: "#ce93d8",
    SERIES[3]: "#4dd0e1",
    SERIES[4]: "#aed581",
    SERIES[5]: "#f48fb1",
    SHEET: "#121212",
    TEXT: "#121212",
}
